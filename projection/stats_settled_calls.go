package projection

import "slices"

// Most runs are "settled": each of their calls has succeeded, and they neither decide nor ask anything. No other run can change
// what their calls count. So statistics count them at once, and keep only what can concern the calls of earlier runs.

// SettledCall is a call of a settled run. It matters only because it has taken its id from any earlier call.
type SettledCall struct {
	key  CallKey
	name string
}

// IsSettled reports whether [Statistics.AddCalls] counts the run alone as it would in its thread.
func (t *Tally) IsSettled() bool {
	return len(t.Late)+len(t.decisions)+len(t.end.pending)+len(t.end.raised) == 0 && !t.AwaitsLaterRuns()
}

// AppendSettledCalls appends the calls of a settled run, for [ThreadTally.Settled].
func (t *Tally) AppendSettledCalls(calls []SettledCall) []SettledCall {
	calls = slices.Grow(calls, len(t.Calls))
	for i := range t.Calls {
		if t.hasID(i) {
			calls = append(calls, SettledCall{t.Started[i], t.Calls[i].Name})
		}
	}
	return calls
}

// followSettled is [callFollower.follow] for a settled run.
func (f *callFollower) followSettled(n int, calls []SettledCall) {
	for _, settled := range calls {
		at, known := f.newest[settled.key]
		if !known {
			continue
		}
		delete(f.newest, settled.key)
		switch earlier := &f.calls[at]; {
		case earlier.resultRun >= 0:
		case namesOtherTool(earlier.compared, settled.name):
			f.outcomes.abandon(at)
		default:
			earlier.madeIn = n
		}
	}
}
