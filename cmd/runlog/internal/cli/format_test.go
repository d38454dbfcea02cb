package cli

import "testing"

// TestPrintable: characters that control a terminal are replaced, and all others are kept.
func TestPrintable(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"plain ü 東京 🚀\n\tnext":          "plain ü 東京 🚀\n\tnext",
		"\x1b[31mred\x1b[0m":            "␛[31mred␛[0m",
		"\x1b]0;title\x07":              "␛]0;title␇",
		"a\rb\x00\x7f":                  "a␍b␀␡",
		"\u009b31m":                     "<U+009B>31m",
		"access\u202e\u2066 // ok":      "access<U+202E><U+2066> // ok",
		"bad utf-8 \xff":                "bad utf-8 \ufffd",
		"zero-width joiner 👨\u200d👩 ok": "zero-width joiner 👨\u200d👩 ok",
	} {
		if got := Printable(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}

// TestOneLine: text in a table row stays on one line.
func TestOneLine(t *testing.T) {
	t.Parallel()
	if got := OneLine("a\nb\tc\x1b"); got != "a␊b␉c␛" {
		t.Errorf("%q", got)
	}
	if got := Shorten("東京東京東京", 4); got != "東京東…" {
		t.Errorf("%q", got)
	}
}

// FuzzPrintable: for any input, the only control characters left are line feed and tab.
func FuzzPrintable(f *testing.F) {
	f.Add("\x1b[2J\u009b\u202e\xff")
	f.Fuzz(func(t *testing.T, s string) {
		for _, r := range Printable(s) {
			if unsafeRune(r) {
				t.Fatalf("%q leaves %U", s, r)
			}
		}
	})
}
