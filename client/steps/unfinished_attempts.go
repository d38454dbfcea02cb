package steps

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// When the work on a run stops, for example after a cancel, its running attempts store no record. But they may have used tokens of
// a model, and their tool calls need a result. So the execution tracks its attempts, and stores these things before it leaves.
// x.unstored has the attempts whose token usage is in no record yet, each with its number in the order of their starts.

// newStep begins an attempt. The id of its message differs from those of all other attempts of all hosts.
func (x *execution) newStep(key string, attempt int) *Step {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.attempts++
	s := &Step{Key: key, Attempt: attempt, live: newLiveMessages(x.writer)}
	s.ids.first = fmt.Sprintf("%s-%d-%d", x.handle.Run().RunID, x.handle.Epoch(), x.attempts)
	x.unstored[s] = x.attempts
	return s
}

// markStored says that a step record now has the token usage of an attempt.
func (x *execution) markStored(s *Step) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.unstored, s)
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

// storeRest stores the start records that the writer has buffered, and the token usage of the attempts without a record.
func (x *execution) storeRest(ctx context.Context) {
	defer x.writer.lock.acquire()()
	events := x.writer.startRecords.take()
	if usage := x.unstoredUsage(); usage != nil {
		events = append(events, record{Usage: usage}.event())
	}
	if len(events) > 0 {
		_, _ = x.handle.Append(ctx, events...) // after an error, the run is as after a crash
	}
}

// unstoredUsage returns the model tokens of the attempts that have no record, or nil.
func (x *execution) unstoredUsage() json.RawMessage {
	x.mu.Lock()
	defer x.mu.Unlock()
	var sum tokens
	for _, s := range slices.SortedFunc(maps.Keys(x.unstored), func(a, b *Step) int { return x.unstored[a] - x.unstored[b] }) {
		sum.addList(s.tokens.list())
	}
	return sum.list()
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
