package project

import (
	"slices"

	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// inTurnOrder returns a copy of the runs of a thread in the order of the conversation. That is the order of creation, except that
// each retry comes directly after the failed run that it continues:
//
//   - A fails while B is queued, and then R retries A. The order is A, R, B, so that B follows the retry.
//   - A fails, P ends without any work, and then a user forces the retry R of A, which bypasses ("passes") P. The order is A, P, R,
//     so that no later run follows P.
func inTurnOrder(runs []*state.RunRead) []*state.RunRead {
	ordered := make([]*state.RunRead, 0, len(runs))
	for _, s := range runs {
		at := len(ordered)
		if s.Run.RetryOf() != "" {
			at = indexOfRetry(ordered, s.Run)
		}
		// Move the passed runs from behind the retry's position to before it, and keep their order.
		for i := at; i < len(ordered); i++ {
			if later := ordered[i]; later.Run.Dispatch.Passed() {
				copy(ordered[at+1:], ordered[at:i])
				ordered[at] = later
				at++
			}
		}
		ordered = slices.Insert(ordered, at, s)
	}
	return ordered
}

// indexOfRetry returns the index at which a retry belongs among the older runs of its thread: directly after the failed run.
func indexOfRetry(older []*state.RunRead, retry *stored.Run) int {
	for i, s := range slices.Backward(older) {
		if retry.Retries(s.Run) {
			return i + 1
		}
	}
	return estimateIndexOfRetry(older, retry)
}

// estimateIndexOfRetry is for a retry whose failed run is deleted. The retry must still come before the runs that have waited for it.
// Otherwise the branch of the next turn would lack them.
func estimateIndexOfRetry(older []*state.RunRead, retry *stored.Run) int {
	at := len(older)
	for i, s := range slices.Backward(older) {
		wasOpen := !s.Run.Ended() || s.Run.EndedAt > retry.StartedAt
		hasWaited := wasOpen && s.Run.RetryOf() == ""
		switch {
		case hasWaited:
			at = i
		case state.IsUnclaimedMessage(s.Run): // it never had a host, so older runs can still have waited
		default:
			return at
		}
	}
	return at
}
