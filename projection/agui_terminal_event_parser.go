package projection

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Terminal reads a run's terminal event: the error and the usage of a RUN_ERROR; the outcome, the usage and the result
// of a RUN_FINISHED. Values that are absent, null or malformed are nil. For an event of another type, all values are
// nil. The results alias raw.
func Terminal(raw []byte) (err *event.RunError, outcome, usage, result json.RawMessage) {
	var f eventFields
	if !f.parse(raw) {
		return nil, nil, nil, nil
	}
	switch f.typ {
	case event.TypeRunError:
		err = &event.RunError{Message: jsonbytes.GoString(f.get(fMessage)), Code: jsonbytes.GoString(f.get(fCode))}
		return err, nil, f.get(fUsage), nil
	case event.TypeRunFinished:
		return nil, f.get(fOutcome), f.get(fUsage), f.get(fResult)
	}
	return nil, nil, nil, nil
}
