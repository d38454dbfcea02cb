package textfile

import (
	"errors"
	"strings"
	"testing"
	"testing/iotest"
)

func TestReadAll(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"":                                "",
		"é":                               "é",
		"\xef\xbb\xbfé\r\n":               "é\r\n",
		"\xff\xfe\xe9\x00=\xd8\x00\xde":   "é😀",
		"\xfe\xff\x00\xe9\xd8=\xde\x00":   "é😀",
		"\xe9 is for the parser to name":  "\xe9 is for the parser to name",
		"\xef\xbb\xbf\xe9 also after one": "\xe9 also after one",
	} {
		if got, err := ReadAll(iotest.OneByteReader(strings.NewReader(file))); string(got) != want || err != nil {
			t.Errorf("%q: got %q, %v", file, got, err)
		}
	}
	for _, file := range []string{"{\x00}\x00", "\x00{\x00}"} {
		if _, err := ReadAll(strings.NewReader(file)); !errors.Is(err, ErrZeroBytes) {
			t.Errorf("%q: %v", file, err)
		}
	}
}
