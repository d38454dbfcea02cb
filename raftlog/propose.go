package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event/command"
)

// This file is the caller's side of a write. It admits a command unless too many are pending, puts the command into the queue
// for the next group commit, and retries it across changes of the leader. Before a retry, it checks the caller's [Permit].

// Propose sends cmd to the leader, waits until it is committed and applied there, and returns the result of the state
// machine. Result.Refusal is set if the state machine rejected the command.
//
// Without a leader, or during a change of leader, the proposal waits and is repeated, up to Config.HoldFor or until ctx
// ends. It is never repeated if it could take effect twice. The errors, for errors.Is:
//
//   - [ErrUnavailable], [ErrOverloaded], [ErrNoSpace], [ErrUpgrading] and [ErrClosed]: nothing was written, and nothing
//     will be.
//   - [ErrOutcomeUnknown]: the command may have been written, or may still be written. If ctx ends, the proposal is
//     taken back only if it was not sent yet.
//   - the error of a [Permit] in ctx: nothing was written, unless the error is also [ErrOutcomeUnknown].
//
// The caller must not change what cmd points to before Propose returns. Commands that are proposed one after the other
// are applied in that order. Concurrent commands have no fixed order.
func (n *Node) Propose(ctx context.Context, cmd command.Command) (command.Result, error) {
	return n.committer.propose(ctx, cmd)
}

// propose implements [Node.Propose].
func (c *committer) propose(ctx context.Context, cmd command.Command) (command.Result, error) {
	encoded, size, err := c.admit(cmd)
	if err != nil {
		c.metrics.outcome("overloaded")
		return command.Result{}, err
	}
	defer c.admission.leave(1, size)
	c.metrics.pending.Inc()
	defer c.metrics.pending.Dec()

	p := proposal{committer: c, cmd: cmd, encoded: encoded, deadline: c.startDeadline()}
	defer c.stopDeadline(p.deadline)
	r, err := p.run(ctx)
	c.metrics.outcome(outcomeName(r, err))
	if errors.Is(err, ErrOutcomeUnknown) && !errors.Is(err, context.Canceled) { // a client that left gets no response
		c.unknownOutcomeLog.record(err)
	}
	return r, err
}

// admit encodes a command, and counts it in the admission, which limits the pending proposals. It returns ErrOverloaded if
// there is no room. Otherwise the caller must later call admission.leave with that size.
//
// A rejected append still shows that its host is alive. So renewRejected renews the host's lease.
func (c *committer) admit(cmd command.Command) (encoded []byte, size int, err error) {
	if a, ok := cmd.(*command.Append); ok {
		if size, err = c.admitAppends(a); err != nil {
			return nil, 0, err
		}
		return c.encoder.encode(a), size, nil
	}
	encoded = command.Encode(make([]byte, 0, 512), cmd)
	size = command.Size(encoded)
	if err = c.admission.enter(1, size); err != nil {
		c.lessor.renewRejected(encoded)
	}
	return encoded, size, err
}

// admitAppends admits appends before they are encoded, so that an overloaded node compresses nothing in vain.
func (c *committer) admitAppends(appends ...*command.Append) (size int, err error) {
	for _, a := range appends {
		size += appendSize(a)
	}
	if err = c.admission.enter(len(appends), size); err != nil {
		for _, a := range appends { // the lessor needs no events
			c.lessor.renewRejected(command.Encode(nil, &command.Append{Run: a.Run, Epoch: a.Epoch}))
		}
	}
	return size, err
}

// startDeadline returns a timer that ends after leaderWait, which is Config.HoldFor. Timers are used again: a new one for each
// proposal would cost about 1 % of the leader's processor time.
func (c *committer) startDeadline() *time.Timer {
	t, ok := c.deadlines.Get().(*time.Timer)
	if !ok {
		return time.NewTimer(c.leaderWait)
	}
	t.Reset(c.leaderWait)
	return t
}

func (c *committer) stopDeadline(t *time.Timer) {
	t.Stop()
	c.deadlines.Put(t)
}

func outcomeName(r command.Result, err error) string {
	switch {
	case err == nil && r.Refusal != nil:
		return "refused"
	case err == nil:
		return "done"
	case errors.Is(err, ErrOutcomeUnknown):
		return "unknown"
	case errors.Is(err, ErrOverloaded):
		return "overloaded"
	case errors.Is(err, ErrNoSpace):
		return "no_space"
	}
	return "unavailable"
}

// Permit decides whether a command may still be written. The right to write can end while a proposal waits for a leader.
type Permit interface {
	// MayWrite is called each time before a proposal that has waited is sent. After an error the proposal is not sent, and
	// its caller gets the error. Several proposals can call it at the same time.
	MayWrite(ctx context.Context) error
}

// WithPermit returns a context for proposals that need a permit.
func WithPermit(ctx context.Context, p Permit) context.Context {
	if p == nil {
		return context.WithValue(ctx, Resent{}, errBadPermit)
	}
	return context.WithValue(ctx, Resent{}, p)
}

// Resent is the context key of the [Permit], which is checked before a proposal is re-sent. Use [WithPermit] to set it. A
// func(context.Context) error also counts as a permit. Any other value forbids the write.
type Resent struct{}

var errBadPermit = errors.New("the proposal was not sent, because its permit cannot be checked")

// checkPermit returns nil if the context has no permit, or one that allows the write.
func checkPermit(ctx context.Context) error {
	switch p := ctx.Value(Resent{}).(type) {
	case nil:
		return nil
	case Permit:
		return p.MayWrite(ctx)
	case func(context.Context) error:
		if p != nil {
			return p(ctx)
		}
	}
	return errBadPermit
}

// proposal is one command that may be retried across several changes of leader.
type proposal struct {
	committer *committer
	cmd       command.Command
	encoded   []byte
	deadline  *time.Timer
	// unknownOutcome says why an earlier attempt may have been written, or may still be written. nil: none was.
	unknownOutcome error
	waited         bool // it has waited for a leader, and the metric has counted that
}

// run sends the command until it has a final outcome, or until the deadline.
func (p *proposal) run(ctx context.Context) (command.Result, error) {
	for {
		changed := p.committer.leadership.changed.C()
		if !p.committer.leadership.hasLeader() {
			if err := p.wait(ctx, changed); err != nil {
				return command.Result{}, err
			}
			continue
		}
		if err := p.mayResend(ctx); err != nil {
			return command.Result{}, err
		}
		// false says that the command comes from this node, so it may be forwarded to the leader.
		queued, err := p.committer.queue.add(make([]queuedCommand, 0, 1), false, p.encoded)
		if err != nil {
			return command.Result{}, p.giveUp(err)
		}
		select {
		case <-queued[0].group.done:
		case <-ctx.Done():
			return command.Result{}, p.leave(queued[0], context.Cause(ctx))
		case <-p.deadline.C:
			return command.Result{}, p.leave(queued[0], nil)
		}
		if r, final, err := p.evaluate(ctx, queued[0].outcome()); final {
			return r, err
		}
		if err := p.wait(ctx, changed); err != nil {
			return command.Result{}, err
		}
	}
}

// mayResend checks the permit of a proposal that has waited. If an earlier attempt may have been written, the error also says
// that the outcome is unknown.
func (p *proposal) mayResend(ctx context.Context) error {
	if !p.waited {
		return nil
	}
	err := checkPermit(ctx)
	if err != nil && p.unknownOutcome != nil {
		return p.giveUp(err)
	}
	return err
}

// evaluate decides what the outcome of one attempt means for the proposal. If final is false, the command must be sent again.
func (p *proposal) evaluate(ctx context.Context, o outcome) (r command.Result, final bool, err error) {
	switch {
	case o.err == nil && p.unknownOutcome != nil:
		// The retry has a result, but an earlier attempt may have been written, and may be the cause of a refusal.
		r, err = p.resolveRetry(ctx, o.result)
		return r, true, err
	case o.err == nil:
		return o.result, true, nil
	case rejectedForNow(o.err) && p.unknownOutcome == nil:
		// Nothing was written, so the caller gets the rejection. After an unknown outcome, that would be a false promise, and the
		// proposal tries again.
		return command.Result{}, true, o.err
	case errors.Is(o.err, ErrOutcomeUnknown):
		// Only a command that cannot take effect twice is sent again.
		p.unknownOutcome = o.err
		if !command.Repeatable(p.cmd) {
			return command.Result{}, true, o.err
		}
	}
	// This attempt was certainly not appended, or it is safe to repeat.
	return command.Result{}, false, nil
}

// rejectedForNow reports whether the leader rejected a command only temporarily.
// A [RivalError] comes from a single node that takes no writes, because nodes of its bootstrap list are in another cluster.
func rejectedForNow(err error) bool {
	return errors.Is(err, ErrOverloaded) || errors.Is(err, ErrNoSpace) || errors.Is(err, ErrUpgrading) || errors.As(err, new(*RivalError))
}

// wait pauses before the next attempt: until the leadership changes, but at most for retryEvery. The limit is needed because a
// new leader can become ready for writes before this node learns of that.
func (p *proposal) wait(ctx context.Context, changed <-chan struct{}) error {
	if !p.waited {
		p.waited = true
		p.committer.metrics.held.Inc()
	}
	retry := time.NewTimer(retryEvery)
	defer retry.Stop()
	select {
	case <-changed:
		return nil
	case <-retry.C:
		return nil
	case <-p.committer.closing:
		return p.giveUp(ErrClosed)
	case <-ctx.Done():
		return p.giveUp(context.Cause(ctx))
	case <-p.deadline.C:
		return p.giveUp(nil)
	}
}

// leave stops waiting for a queued command. If its group was sent already, the outcome is unknown.
func (p *proposal) leave(queued queuedCommand, cause error) error {
	if !p.committer.queue.withdraw(queued) && p.unknownOutcome == nil {
		p.unknownOutcome = errNoResponse
	}
	return p.giveUp(cause)
}

// giveUp returns what is known if no response came. cause may be nil.
func (p *proposal) giveUp(cause error) error {
	err := p.unknownOutcome
	if err == nil {
		err = ErrUnavailable
	}
	if cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}
