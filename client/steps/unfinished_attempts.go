package steps

import (
	"context"
	"fmt"
	"slices"
)

// When the work on a run stops, for example after a cancel, its running attempts store no record. But the records of their model
// calls may still wait, and their tool calls need a result. So the execution stores these things before it leaves.

// newStep begins an attempt. The id of its message differs from those of all other attempts of all hosts.
func (x *execution) newStep(name, key string, attempt int) *Step {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.attempts++
	s := &Step{Key: key, Attempt: attempt, live: newLiveMessages(x.writer), recordCall: func(u Usage) { x.recordCall(name, u) }}
	s.ids.first = fmt.Sprintf("%s-%d-%d", x.handle.Run().RunID, x.handle.Epoch(), x.attempts)
	return s
}

// toolBegan tracks a tool call until the caller invokes ended.
func (x *execution) toolBegan(callID string) (ended func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.runningCalls = append(x.runningCalls, callID)
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		// After the work has stopped, the call stays in the list, so that closeToolCalls gives it a result.
		if x.writer.stopped() == nil {
			x.runningCalls = slices.DeleteFunc(x.runningCalls, func(id string) bool { return id == callID })
		}
	}
}

// storeRest stores the records that wait for an append.
func (x *execution) storeRest(ctx context.Context) {
	defer x.writer.lock.acquire()()
	if events := x.writer.deferred.take(); len(events) > 0 {
		_, _ = x.handle.Append(ctx, events...) // after an error, the run is as after a crash
	}
}

// closeToolCalls gives a result to the calls whose tools a cancel or a timeout has stopped. The cluster does that only
// for the calls that this run has made, and an approved call is from an earlier run.
func (x *execution) closeToolCalls(ctx context.Context) {
	x.mu.Lock()
	calls := slices.Clone(x.runningCalls)
	x.mu.Unlock()
	result := cancelledResult
	if len(calls) > 0 && x.timedOut(ctx) {
		result = timeoutResult
	}
	for _, callID := range calls {
		_, err := x.handle.Append(ctx, resultEvent(callID, result, "interrupted"))
		if err != nil && !isRejected(err) { // rejected: it has a result
			return // the next run finds the call in its History
		}
	}
}
