package projection

import "slices"

// settled counts the first parts that no earlier open run can change. A summary would hide what such a run still adds.
func (s ShortConversation) settled(parts [][]*message) int {
	open := slices.IndexFunc(s.runs, func(r ThreadRun) bool { return !r.Ended })
	if open < 0 || open == len(s.runs)-1 {
		return len(parts)
	}
	sinceOpen := make(map[uint64]bool)
	for _, r := range s.runs[open:] {
		sinceOpen[r.Number] = true
	}
	unanswered, asked := s.whole.conv.openCalls(), make(map[string]bool)
	for _, call := range s.whole.summary.questions {
		asked[call] = true
	}
	for i, part := range parts {
		for at, m := range part {
			run := s.whole.names.runOf(keyOf(m.id))
			switch {
			case m.isSummary:
			case sinceOpen[run] && at == 0 && run != s.runs[open].Number:
				return max(0, i-1) // the open run has no message yet, and will continue the part before
			case sinceOpen[run]:
				return i
			case slices.ContainsFunc(m.calls, func(c *call) bool { return unanswered[keyOf(c.id)] }), m.isSetback() && asked[keyOf(m.toolCallID)]:
				return i // the open run can be the approval of this call
			}
		}
	}
	return len(parts)
}
