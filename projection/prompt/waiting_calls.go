package prompt

import (
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A prompt needs a result for each call. For a call that waits for a decision, the usual warning would be wrong: the model would
// check an effect that cannot have happened.

// waitingResult stands in for the result of a call with the outcome [event.CallWaiting].
const waitingResult = "This call has no result yet. It waits for a person's decision."

// markWaitingCalls replaces the warning for each call of the groups that has no result because it waits for a decision.
func (p Packing) markWaitingCalls(transcript projection.Fold, groups []messageGroup) []messageGroup {
	t := projection.ViewOf(transcript)
	if !p.NamesWaitingCalls || !t.HasInterruptedCalls() {
		return groups
	}
	for _, g := range groups {
		for _, m := range g.messages {
			if m.Role != chat.RoleTool {
				continue
			}
			if call := jsonbytes.KeyOf(m.ToolCallID); t.Waits(call) && jsonbytes.KeyOf(m.ID) == call+export.UnansweredSuffix {
				m.SetText(waitingResult)
			}
		}
	}
	return groups
}
