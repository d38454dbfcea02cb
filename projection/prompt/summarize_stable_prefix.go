package prompt

import (
	"slices"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// In a long chat, a summary replaces the older messages in later prompts. But runs of one thread can overlap: an older run can still
// be open or queued while a newer one writes the summary. The summary must end before the older run's messages, because it would
// hide what that run still adds. This file finds that limit.

// countStableParts returns how many of the oldest parts a summary may cover, because no older open run can change them. A part is
// about one turn of the chat: see [ShortConversation.splitIntoTurns].
func (s ShortConversation) countStableParts(parts [][]*chat.Message) int {
	openNumber, later := s.firstOpen()
	// No run is open, or only the newest one. So no older run can add anything.
	if len(later) == 0 {
		return len(parts)
	}
	// sinceOpen has the numbers of the open run and of all later ones. The summary ends before their first message.
	sinceOpen := map[uint64]bool{openNumber: true}
	for _, r := range later {
		sinceOpen[r.Number] = true
	}
	withoutResult, hasInterrupt := s.fullTranscript.OpenCalls(), make(map[string]bool)
	for _, call := range s.fullTranscript.NewestSummary().InterruptCalls {
		hasInterrupt[call] = true
	}
	lacksResult := func(c *chat.ToolCall) bool { return withoutResult[jsonbytes.KeyOf(c.ID)] }
	for i, part := range parts {
		for at, m := range part {
			runNumber := s.fullTranscript.RunOfID(jsonbytes.KeyOf(m.ID))
			switch {
			case m.IsSummary: // it belongs to no turn
			// A later run begins this part. So the open run has no message yet, and will continue the part before.
			case sinceOpen[runNumber] && at == 0 && runNumber != openNumber:
				return max(0, i-1)
			case sinceOpen[runNumber]:
				return i
			// An older message has a call without a result, or is the unsuccessful result of a call that an interrupt names.
			case slices.ContainsFunc(m.Calls, lacksResult), m.IsUnsuccessful() && hasInterrupt[jsonbytes.KeyOf(m.ToolCallID)]:
				return i // the open run may approve this tool call, and give it a result
			}
		}
	}
	return len(parts)
}

// firstOpen returns the first run that is open or queued, as its number in the thread, and the runs of the branch after it.
func (s ShortConversation) firstOpen() (number uint64, later []projection.ThreadRun) {
	for i, r := range s.runs {
		switch {
		// Queued runs are not in s.runs. s.queued is the number of the oldest one, or 0.
		case s.queued != 0 && s.queued < r.Number:
			return s.queued, s.runs[i:]
		case !r.Ended:
			return r.Number, s.runs[i+1:]
		}
	}
	return 0, nil
}
