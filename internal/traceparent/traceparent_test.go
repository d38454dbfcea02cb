package traceparent

import (
	"encoding/hex"
	"strings"
	"testing"
)

const sample = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func TestParse(t *testing.T) {
	t.Parallel()
	for flags, sampled := range map[string]bool{"00": false, "01": true, "02": false, "03": true} {
		if p, ok := Parse(sample[:53] + flags); !ok || p.Sampled != sampled || p.String()[:53] != sample[:53] {
			t.Errorf("flags %s: %v, %v", flags, p, ok)
		}
	}
	for _, bad := range []string{
		"", sample + "0", strings.ToUpper(sample), "ff" + sample[2:], sample[:53] + "0g", strings.ReplaceAll(sample, "-", "_"),
		"00-" + strings.Repeat("0", 32) + sample[35:], sample[:36] + strings.Repeat("0", 16) + "-01",
	} {
		if _, ok := Parse(bad); ok {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// The tests of the other packages have the same id.
func TestIDsStayTheSame(t *testing.T) {
	t.Parallel()
	if id := OfAttempt("r", 2, "ä#1", 3); hex.EncodeToString(id[:]) != "0637aa7391a84a71" {
		t.Errorf("%x", id)
	}
}

func FuzzIn(f *testing.F) {
	f.Add(`{"` + Key + `":"` + sample + `"}`)
	f.Add(`{"` + Key + `":1}`)
	f.Fuzz(func(t *testing.T, metadata string) {
		p, ok := In([]byte(metadata))
		if again, valid := Parse(p.String()); valid != ok || again != p {
			t.Errorf("%v, %v becomes %v, %v", p, ok, again, valid)
		}
	})
}
