package raftlog

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// Answer is the answer to one append of [Node.AppendAll].
type Answer struct {
	At     int // the position of the append
	Result event.Result
	Err    error // one of the errors of [Node.Propose]
}

// AppendAll proposes appends as one [Node.Propose] for each would do, but they share the cost. Appends to the same run are
// applied in their order. Appends to different runs do not wait for each other.
//
// answer is called until each append has its answer, also from several goroutines at a time. Then AppendAll returns. It
// keeps nothing of appends after that, and must not be given more than fit into one entry ([event.MaxEntryCommands],
// [event.MaxEntryBytes], [event.MaxEntryCost]), unless it is a single one.
func (n *Node) AppendAll(ctx context.Context, appends []*event.Append, answer func([]Answer)) {
	n.committer.appendAll(ctx, appends, answer)
}

// appendAll implements [Node.AppendAll]. All appends are sent together. Those that must be repeated are then held one by
// one, as if each had been proposed alone.
func (c *committer) appendAll(ctx context.Context, appends []*event.Append, answer func([]Answer)) {
	if _, err := c.admitAppends(appends...); err != nil {
		answers := make([]Answer, len(appends))
		for i := range answers {
			answers[i] = c.answered(i, event.Result{}, err)
		}
		answer(answers)
		return
	}
	encoded := c.encoder.encodeAll(appends, c.level())
	c.metrics.pending.Add(float64(len(encoded)))
	// finished is called before answer, which can wait for a slow client. Meanwhile others must be able to write.
	finished := func(appends, bytes int) {
		c.admission.leave(appends, bytes)
		c.metrics.pending.Sub(float64(appends))
	}

	until := time.Now().Add(c.holdFor)
	outcomes := c.sendAll(ctx, encoded)
	answers, answeredBytes := make([]Answer, 0, len(encoded)), 0
	var again []int
	for i, o := range outcomes {
		if o.err == nil || refusedForNow(o.err) {
			answers = append(answers, c.answered(i, o.result, o.err))
			answeredBytes += appendSize(appends[i])
		} else {
			again = append(again, i)
		}
	}
	if len(answers) > 0 {
		finished(len(answers), answeredBytes)
		answer(answers)
	}
	if len(again) == 0 {
		return
	}
	var held sync.WaitGroup
	for _, run := range byRun(appends, again) {
		held.Go(func() {
			for _, i := range run {
				r, err := c.resume(ctx, appends[i], encoded[i], outcomes[i], until)
				finished(1, appendSize(appends[i]))
				answer([]Answer{c.answered(i, r, err)})
			}
		})
	}
	held.Wait()
}

// answered counts the result of a proposal.
func (c *committer) answered(i int, r event.Result, err error) Answer {
	c.metrics.outcome(outcomeName(r, err))
	if errors.Is(err, ErrOutcomeUnknown) && !errors.Is(err, context.Canceled) { // a client that left gets no answer
		c.doubts.note(err)
	}
	return Answer{i, r, err}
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
	if !c.leadership.routed() {
		return fail(errNotAppended)
	}
	places, err := c.queue.add(make([]place, 0, len(encoded)), false, encoded...)
	if err != nil {
		return fail(errNotAppended)
	}
	deadline := time.NewTimer(c.holdFor)
	defer deadline.Stop()
	for i, t := range places {
		select {
		case <-t.group.done:
			outcomes[i] = t.outcome()
			continue
		case <-ctx.Done():
		case <-deadline.C:
			deadline.Reset(0) // for the next ones
		}
		outcomes[i].err = errNotAppended
		if !c.queue.withdraw(t) {
			outcomes[i].err = errNoAnswer
		}
	}
	return outcomes
}

// byRun sorts the positions of appends by run. It keeps their order.
func byRun(appends []*event.Append, positions []int) map[event.RunID][]int {
	runs := make(map[event.RunID][]int)
	for _, i := range positions {
		runs[appends[i].Run] = append(runs[appends[i].Run], i)
	}
	return runs
}

// resume continues a proposal after its first attempt, which had the outcome o.
func (c *committer) resume(ctx context.Context, cmd event.Command, encoded []byte, o outcome, until time.Time) (event.Result, error) {
	p := proposal{committer: c, cmd: cmd, encoded: encoded, deadline: time.NewTimer(time.Until(until))}
	defer p.deadline.Stop()
	changed := c.leadership.changed.C()
	if r, over, err := p.judge(ctx, o); over {
		return r, err
	}
	if err := p.wait(ctx, changed); err != nil {
		return event.Result{}, err
	}
	return p.run(ctx)
}
