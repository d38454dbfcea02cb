package raftlog

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// AppendResult is the result of one append of [Node.AppendAll].
type AppendResult struct {
	At     int // the position of the append
	Result command.Result
	Err    error // one of the errors of [Node.Propose]
}

// AppendAll proposes appends as one [Node.Propose] for each would do, but they share the cost. Appends to the same run are
// applied in their order. Appends to different runs do not wait for each other.
//
// deliver is called until each append has its result, also from several goroutines at a time. Then AppendAll returns, and
// keeps no reference to appends. Several appends must fit into one entry ([command.MaxEntryCommands], [command.MaxEntryBytes],
// [command.MaxEntryCost]). A single one can be larger.
func (n *Node) AppendAll(ctx context.Context, appends []*command.Append, deliver func([]AppendResult)) {
	n.committer.appendAll(ctx, appends, deliver)
}

// appendAll implements [Node.AppendAll]. All appends are sent together. Those that must be sent again are then retried one by
// one, as if each had been proposed alone.
func (c *committer) appendAll(ctx context.Context, appends []*command.Append, deliver func([]AppendResult)) {
	if _, err := c.admitAppends(appends...); err != nil {
		results := make([]AppendResult, len(appends))
		for i := range results {
			results[i] = c.countResult(i, command.Result{}, err)
		}
		deliver(results)
		return
	}
	encoded := c.encoder.encodeAll(appends)
	c.metrics.pending.Add(float64(len(encoded)))
	// finished is called before deliver, which can wait for a slow client. Meanwhile others must be able to write.
	finished := func(appends, bytes int) {
		c.admission.leave(appends, bytes)
		c.metrics.pending.Sub(float64(appends))
	}

	until := time.Now().Add(c.leaderWait)
	outcomes := c.sendAll(ctx, encoded)
	// Deliver the final outcomes at once. A temporary rejection, as by an overloaded leader, is final here: the caller gets it.
	// again gets the positions of the appends that need a retry.
	results, finishedBytes := make([]AppendResult, 0, len(encoded)), 0
	var again []int
	for i, o := range outcomes {
		if o.err == nil || rejectedForNow(o.err) {
			results = append(results, c.countResult(i, o.result, o.err))
			finishedBytes += appendSize(appends[i])
		} else {
			again = append(again, i)
		}
	}
	if len(results) > 0 {
		finished(len(results), finishedBytes)
		deliver(results)
	}
	if len(again) == 0 {
		return
	}
	// Each run gets one goroutine, so that its appends are retried in their order.
	var retries sync.WaitGroup
	for _, run := range byRun(appends, again) {
		retries.Go(func() {
			for _, i := range run {
				r, err := c.resume(ctx, appends[i], encoded[i], outcomes[i], until)
				finished(1, appendSize(appends[i]))
				deliver([]AppendResult{c.countResult(i, r, err)})
			}
		})
	}
	retries.Wait()
}

// countResult counts the result of the append at position i in the metrics, logs an unknown outcome, and returns the AppendResult.
func (c *committer) countResult(i int, r command.Result, err error) AppendResult {
	c.metrics.outcome(outcomeName(r, err))
	if errors.Is(err, ErrOutcomeUnknown) && !errors.Is(err, context.Canceled) { // a client that left gets no response
		c.unknownOutcomeLog.record(err)
	}
	return AppendResult{i, r, err}
}

// sendAll makes the first attempt for all commands. It returns errNotAppended for all of them if there is no leader.
func (c *committer) sendAll(ctx context.Context, encoded [][]byte) []outcome {
	outcomes := make([]outcome, len(encoded))
	fail := func(err error) []outcome {
		for i := range outcomes {
			outcomes[i].err = err
		}
		return outcomes
	}
	if !c.leadership.hasLeader() {
		return fail(errNotAppended)
	}
	// false says that the commands come from this node, and were not forwarded by another one.
	queued, err := c.queue.add(make([]queuedCommand, 0, len(encoded)), false, encoded...)
	if err != nil {
		return fail(errNotAppended)
	}
	deadline := time.NewTimer(c.leaderWait)
	defer deadline.Stop()
	for i, qc := range queued {
		select {
		case <-qc.group.done:
			outcomes[i] = qc.outcome()
			continue
		case <-ctx.Done():
		case <-deadline.C:
			deadline.Reset(0) // the timer fires only once, and the remaining commands must not wait either
		}
		// The wait is over. A command that is still in the queue is taken back. Otherwise it was sent, and its outcome is unknown.
		outcomes[i].err = errNotAppended
		if !c.queue.withdraw(qc) {
			outcomes[i].err = errNoResponse
		}
	}
	return outcomes
}

// byRun sorts the positions of appends by run. It keeps their order.
func byRun(appends []*command.Append, positions []int) map[event.RunID][]int {
	runs := make(map[event.RunID][]int)
	for _, i := range positions {
		runs[appends[i].Run] = append(runs[appends[i].Run], i)
	}
	return runs
}

// resume continues a proposal after its first attempt, which had the outcome o.
func (c *committer) resume(ctx context.Context, cmd command.Command, encoded []byte, o outcome, until time.Time) (command.Result, error) {
	p := proposal{committer: c, cmd: cmd, encoded: encoded, deadline: time.NewTimer(time.Until(until))}
	defer p.deadline.Stop()
	// The channel signals the next change of the leader, which ends the pause before the second attempt.
	changed := c.leadership.changed.C()
	if r, final, err := p.evaluate(ctx, o); final {
		return r, err
	}
	if err := p.wait(ctx, changed); err != nil {
		return command.Result{}, err
	}
	return p.run(ctx)
}
