package projection

import "slices"

// In a long chat, a summary replaces the older messages in later prompts. But runs of one thread can overlap: an older run can still
// be open or queued while a newer one writes the summary. The summary must end before the older run's messages, because it would
// hide what that run still adds. This file finds that limit.

// countStableParts returns how many of the oldest parts a summary may cover, because no older open run can change them. A part is
// about one turn of the chat: see [ShortConversation.splitIntoTurns].
func (s ShortConversation) countStableParts(parts [][]*message) int {
	open, later := s.firstOpen()
	if len(later) == 0 {
		return len(parts)
	}
	sinceOpen := map[uint64]bool{open: true}
	for _, r := range later {
		sinceOpen[r.Number] = true
	}
	withoutResult, hasInterrupt := s.fullTranscript.conv.openCalls(), make(map[string]bool)
	for _, call := range s.fullTranscript.summary.interruptCalls {
		hasInterrupt[call] = true
	}
	lacksResult := func(c *call) bool { return withoutResult[keyOf(c.id)] }
	for i, part := range parts {
		for at, m := range part {
			run := s.fullTranscript.ids.runOf(keyOf(m.id))
			switch {
			case m.isSummary: // it belongs to no turn
			case sinceOpen[run] && at == 0 && run != open:
				return max(0, i-1) // the open run has no message yet, and will continue the part before
			case sinceOpen[run]:
				return i
			case slices.ContainsFunc(m.calls, lacksResult), m.isUnsuccessful() && hasInterrupt[keyOf(m.toolCallID)]:
				return i // the open run may approve this tool call, and give it a result
			}
		}
	}
	return len(parts)
}

// firstOpen returns the number of the first run that is open or queued, and the runs of the branch after it.
func (s ShortConversation) firstOpen() (number uint64, later []ThreadRun) {
	for i, r := range s.runs {
		switch {
		case s.queued != 0 && s.queued < r.Number:
			return s.queued, s.runs[i:]
		case !r.Ended:
			return r.Number, s.runs[i+1:]
		}
	}
	return 0, nil
}
