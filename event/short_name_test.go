package event

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/runlog/runlog/internal/rawjson"
)

func TestShortName(t *testing.T) {
	t.Parallel()
	for _, kept := range []string{"", "gpt", strings.Repeat("x", maxNameBytes), strings.Repeat("é", maxNameBytes/2)} {
		if got := ShortName(kept); got != kept {
			t.Errorf("%q has become %q", kept, got)
		}
	}
	for _, char := range []string{"x", "é", "😀", `"`, "\x01", "\u2028"} {
		long := strings.Repeat(char, maxNameBytes)
		short := ShortName(long + "a")
		encoded, _ := rawjson.Marshal(short)
		if len(encoded) > maxNameBytes+len(`""`) || !utf8.ValidString(short) || !strings.HasPrefix(short, char) {
			t.Errorf("a name of %q has become %s", char, encoded)
		}
		if ShortName(short) != short || ShortName(long+"b") == short {
			t.Errorf("%q changes again, or is also the short form of another name", short)
		}
	}
}
