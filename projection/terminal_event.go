package projection

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Terminal reads a run's terminal event: the error and the usage of a RUN_ERROR; the outcome, the usage and the result
// of a RUN_FINISHED. Values that are absent, null or malformed are nil. For an event of another type, all values are
// nil. The results alias raw.
func Terminal(raw []byte) (err *event.RunError, outcome, usage, result json.RawMessage) {
	var f agui.Event
	if !f.Parse(raw) {
		return nil, nil, nil, nil
	}
	switch f.Type {
	case event.TypeRunError:
		err = &event.RunError{Message: jsonbytes.GoString(f.Get(agui.FieldMessage)), Code: jsonbytes.GoString(f.Get(agui.FieldCode))}
		return err, nil, f.Get(agui.FieldUsage), nil
	case event.TypeRunFinished:
		return nil, f.Get(agui.FieldOutcome), f.Get(agui.FieldUsage), f.Get(agui.FieldResult)
	}
	return nil, nil, nil, nil
}
