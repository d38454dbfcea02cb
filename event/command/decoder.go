package command

import (
	"fmt"

	"github.com/runlog/runlog/event/encoding"
)

// wireDecoder reads the binary form of commands, results and their parts. The _codec files add its other methods.
type wireDecoder struct{ encoding.Reader }

// done returns the error of the first failed read, or an error if bytes are left.
func (w *wireDecoder) done(what string) error {
	if w.Err() != nil {
		return fmt.Errorf("%s: %w", what, w.Err())
	}
	if n := len(w.Rest()); n > 0 {
		return fmt.Errorf("%s: %d bytes too many", what, n)
	}
	return nil
}
