package raftlog

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A verdict is a command that the leader proposes when a time is over, such as the expiry of a lease or the start of a waiting
// run. The lessor's core, a [lease.Lessor], finds the verdicts that are due. This file proposes them, and reports their results
// back to the core.

// Limits and delays of verdicts.
const (
	// maxVerdicts limits the verdicts without a result. So the end of many runs at once neither fills an entry nor delays the
	// probes, with which the lessor checks that this node is still the leader.
	maxVerdicts = 256
	// verdictRetryAfter is the delay before a verdict that has failed is proposed again.
	verdictRetryAfter = time.Second
	// unreadableRetryAfter is that delay if the verdict's run could not be read.
	unreadableRetryAfter = 30 * time.Second
	// closingSlack is how many bytes the end of a run may write beyond the size that withMaxBytes has computed.
	closingSlack = 1 << 10
)

// propose proposes the verdicts that find returns, and does not wait for their results. They go directly into the queue, past
// the limit on pending proposals, because runs must end even if the node is overloaded.
func (l *lessor) propose(lt *leaderTerm, find func(limit int) []command.Command) {
	l.mu.Lock()
	due := find(maxVerdicts - int(l.pending.Load()))
	l.mu.Unlock()
	if len(due) == 0 {
		return
	}
	var commands [][]byte
	sent := due[:0]
	for _, verdict := range due {
		ready, err := l.withMaxBytes(verdict)
		if err != nil {
			l.metrics.unreadable.Inc()
			l.logger.Error("a run cannot be read, so it is not ended", "run", verdictRun(verdict), "error", err)
			l.finishVerdicts(lt, unreadableRetryAfter, verdict)
			continue
		}
		sent = append(sent, verdict)
		commands = append(commands, command.Encode(nil, ready))
	}
	// The argument true (fromPeer) keeps the commands from being forwarded if this node is no longer the leader. The next leader
	// finds its own verdicts.
	queued, err := l.queue.add(make([]queuedCommand, 0, len(commands)), true, commands...)
	if err != nil { // the node is closing
		l.finishVerdicts(lt, verdictRetryAfter, sent...)
		return
	}
	l.pending.Add(int64(len(sent)))
	l.waiting.Go(func() {
		for i, qc := range queued {
			l.awaitVerdict(lt, sent[i], qc)
			l.pending.Add(-1)
		}
	})
}

// startRuns proposes the start of the runs whose time has come, and sets the alarm for the next one. Starts may use only half
// of maxVerdicts, so that leases still expire while very many runs start.
func (l *lessor) startRuns(lt *leaderTerm, alarm *time.Timer) {
	l.propose(lt, func(limit int) []command.Command { return l.core.Starts(lt.now(), limit-maxVerdicts/2) })
	l.mu.Lock()
	next, ok := l.core.NextStart()
	l.wakeIfNeeded() // an idle lessor has no ticks, and only a tick would repeat a start that fails
	l.mu.Unlock()
	alarm.Stop()
	if ok {
		// The timer stands still while the machine is suspended, and the log's time does not. So the alarm waits a minute at most.
		alarm.Reset(min(max(time.Duration(next-lt.now())*time.Millisecond, minTick), time.Minute))
	}
}

// withMaxBytes sets MaxBytes in a verdict that ends a run: a limit for the events with which Apply closes the run's open messages
// and calls. Computing it also checks that the run can be read. If it cannot, Apply would fail at the verdict, and that would
// stop every node. Other verdicts stay as they are.
func (l *lessor) withMaxBytes(verdict command.Command) (command.Command, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	switch c := verdict.(type) {
	case command.ExpireRun:
		n, err := l.state.ClosingBytes(ctx, c.Run, event.StatusLost)
		c.MaxBytes = n + closingSlack
		return c, err
	case command.EnforceCancel:
		n, err := l.state.ClosingBytes(ctx, c.Run, event.StatusCancelled)
		c.MaxBytes = n + closingSlack
		return c, err
	case command.FailGivenBack:
		n, err := l.state.ClosingBytes(ctx, c.Run, event.StatusFailed)
		c.MaxBytes = n + closingSlack
		return c, err
	}
	return verdict, nil
}

// awaitVerdict handles the result of a verdict. A stale verdict is dropped, because the core already knows the change that
// made it stale.
func (l *lessor) awaitVerdict(lt *leaderTerm, verdict command.Command, qc queuedCommand) {
	select {
	case <-qc.group.done:
	case <-l.abort:
		return
	}
	o := qc.outcome()
	switch {
	case o.err != nil:
		l.logger.Warn("a verdict was not carried out", "run", verdictRun(verdict), "error", o.err)
	case o.result.Refusal != nil && !errors.Is(o.result.Refusal, event.ErrStaleVerdict):
		l.logger.Error("a verdict was refused", "run", verdictRun(verdict), "error", o.result.Refusal)
	}
	l.finishVerdicts(lt, verdictRetryAfter, verdict)
}

// finishVerdicts tells the core that verdicts have a result, and wakes the renewals that wait for one. If a verdict has changed
// nothing, it is due again after the time in again.
func (l *lessor) finishVerdicts(lt *leaderTerm, again time.Duration, verdicts ...command.Command) {
	l.mu.Lock()
	if l.servedTerm == lt { // otherwise the verdicts are from a leader term that the core no longer knows
		l.updateCore() // tells the core what was applied since the last update
		for _, v := range verdicts {
			l.core.Settled(v, again)
		}
	}
	l.mu.Unlock()
	l.verdictDone.Notify()
}

// verdictRun returns the run or lock of a verdict, for the log.
func verdictRun(verdict command.Command) event.RunID {
	switch c := verdict.(type) {
	case command.ExpireLease:
		return c.Run
	case command.ExpireRun:
		return c.Run
	case command.EnforceCancel:
		return c.Run
	case command.FailGivenBack:
		return c.Run
	case command.StartRun:
		return c.Run
	case command.ExpireLock:
		return event.RunID(c.Name)
	}
	return ""
}
