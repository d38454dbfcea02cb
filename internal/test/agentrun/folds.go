package agentrun

import (
	"encoding/json"
	"maps"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// Folds returns the projections of a log. The tool history is [WithoutPositions].
func Folds(events []event.Event) [3]string {
	var out [3]string
	for i, kind := range []projection.Kind{projection.KindTranscript, projection.KindTools, projection.KindState} {
		f := projection.New(kind)
		for at, e := range events {
			f.Apply(event.Record{Offset: event.Offset(at), Raw: e.Raw})
		}
		out[i] = string(f.AppendJSON(nil))
	}
	out[1] = WithoutPositions(out[1])
	return out
}

// WithoutPositions removes the offsets and times from a tool history. They depend on how texts are split into deltas, and
// on when they were written.
func WithoutPositions(history string) string {
	var calls []map[string]json.RawMessage
	if err := json.Unmarshal([]byte(history), &calls); err != nil {
		panic(err)
	}
	for _, c := range calls {
		maps.DeleteFunc(c, func(k string, _ json.RawMessage) bool {
			return strings.HasSuffix(k, "Offset") || strings.HasSuffix(k, "At")
		})
	}
	b, err := json.Marshal(calls)
	if err != nil {
		panic(err)
	}
	return string(b)
}
