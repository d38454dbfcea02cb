package event

import "github.com/tidwall/gjson"

// ToolFailedText is the result that readers get for a tool's exception, which can contain secrets. The step record after that
// result has the original.
const ToolFailedText = "The tool failed."

// MarksFailure reports whether the metadata of a tool's result says that the call has failed. runlog's adapters write
// "failed": true. TanStack AI's chunks, if they are stored unchanged, have the state "output-error" instead. A denied call
// has that state too, but has not failed.
func MarksFailure(metadata []byte) bool {
	if len(metadata) == 0 {
		return false
	}
	m := gjson.ParseBytes(metadata)
	tanstack := m.Get("tanstack")
	return m.Get("failed").Type == gjson.True || tanstack.Get("state").Str == "output-error" && tanstack.Get("toolResultOutcome").Str != "denied"
}
