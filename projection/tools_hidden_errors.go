package projection

import (
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Readers get [event.ToolFailedText] for the exception of a tool. The model needs the original, so that it can react to it. This
// file says where the originals are, so that a prompt can show them.

// hiddenErrorJSON is [event.ToolFailedText] as a JSON string.
const hiddenErrorJSON = `"` + event.ToolFailedText + `"`

// HiddenError is the position of a result that hides the error of a tool.
type HiddenError struct {
	ToolCallID string
	RunID      event.RunID
	Offset     event.Offset
}

// HiddenErrors returns those results in the tool history of a branch that hide an error.
func HiddenErrors(tools Fold) (hidden []HiddenError) {
	for _, c := range tools.(*toolsFold).list {
		if c.failed && c.resulted != nil && c.result == hiddenErrorJSON {
			hidden = append(hidden, HiddenError{jsonbytes.KeyOf(c.id), event.RunID(jsonbytes.Decoded(c.resultRun)), c.resulted.offset})
		}
	}
	return hidden
}

// OriginalError returns the error in the step record that follows a result, as a JSON string. It returns nil if there is none.
func OriginalError(stepRecord []byte) json.RawMessage {
	record := scan.Field(stepRecord, "event")
	// A framework can turn an exception into a text for the model. The step has then not failed, and has no field error.
	for _, field := range []string{"toolError", "error"} {
		if text := scan.Field(record, field); scan.IsString(text) {
			return slices.Clone(text)
		}
	}
	return nil
}

// HidesError reports whether a message is a result that hides the error of a tool.
func HidesError(message json.RawMessage) bool {
	return string(scan.Field(message, "content")) == hiddenErrorJSON && scan.Field(message, "toolCallId") != nil
}
