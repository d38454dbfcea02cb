package scan

import (
	"bytes"
	"strings"
	"testing"
)

func FuzzIndex(f *testing.F) {
	for _, filler := range []string{".", "x.", ".r", ".\x80s", "x"} {
		f.Add([]byte("."+strings.Repeat(filler, wordScanBytes+20)), ".record")
	}
	f.Fuzz(func(t *testing.T, text []byte, pattern string) {
		if len(pattern) < 2 {
			return
		}
		for n := range len(text) + 1 { // the pattern at each position, also cut off
			for _, end := range []string{pattern, pattern + "and more text", pattern[:len(pattern)-1]} {
				b := append(text[:n:n], end...)
				if got, want := Index(b, pattern), bytes.Index(b, []byte(pattern)); got != want {
					t.Fatalf("%q in %q: %d, want %d", pattern, b, got, want)
				}
			}
		}
	})
}
