package event

import (
	"fmt"

	"github.com/runlog/runlog/event/encoding"
)

// wire reads commands, results and what they consist of.
type wire struct{ encoding.Reader }

// done returns the error of the first failed read, or an error if bytes are left.
func (w *wire) done(what string) error {
	if w.Err() != nil {
		return fmt.Errorf("%s: %w", what, w.Err())
	}
	if n := len(w.Rest()); n > 0 {
		return fmt.Errorf("%s: %d bytes too many", what, n)
	}
	return nil
}
