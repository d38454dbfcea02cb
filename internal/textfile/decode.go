package textfile

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrZeroBytes is the error for a file that is no text in one of these encodings.
var ErrZeroBytes = errors.New("the file has zero bytes, as UTF-16 without a byte-order mark does: save it as UTF-8")

// NewReader returns r as UTF-8 without a byte-order mark. Input without a mark keeps its bytes.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// ReadAll returns all of r as [NewReader] does, or [ErrZeroBytes].
func ReadAll(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(NewReader(r))
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		return nil, ErrZeroBytes
	}
	return text, err
}
