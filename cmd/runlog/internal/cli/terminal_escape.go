package cli

import (
	"fmt"
	"io"
	"unicode/utf8"
)

// EscapeForScreen returns a writer to a terminal that makes JSON safe to print. JSON has no raw control characters
// below U+0020 in its strings, but it can have the others that [Printable] replaces, such as U+009B. The writer turns
// them into escapes of JSON, so the JSON keeps its value. Printable text passes unchanged.
func EscapeForScreen(w io.Writer) io.Writer { return &escaper{to: w} }

type escaper struct {
	to   io.Writer
	rest []byte // the beginning of a character that the last write did not complete
}

// Write implements io.Writer.
func (e *escaper) Write(p []byte) (int, error) {
	text := append(e.rest, p...)
	out := make([]byte, 0, len(text))
	for len(text) > 0 && utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		if r >= ' ' && unsafeRune(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r) // an invalid byte becomes U+FFFD
		}
		text = text[size:]
	}
	e.rest = append(e.rest[:0], text...)
	if _, err := e.to.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
