package raftlog

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/lease"
)

// assignment is a command that the leader adds to an entry, so that a waiting claim gets runs that the entry creates. A claim
// is the request of a host for ready runs. The steps are:
//
//  1. Before the leader proposes an entry, reserve finds waiting claims for the runs that the entry creates.
//  2. When the entry has an outcome, finish stores it in the assignments, and wakes the claims that have got runs.
//  3. The goroutine of each such claim gets its assignment with takeAssignment, and responds to the host.
//
// An assignment is in [assigner.inFlight] until step 2, and in [assigner.undelivered] until step 3. Both maps are guarded by
// the lock of the lessor, which manages the leader's leases and claims.
type assignment struct {
	waiter  *lease.Waiter
	command command.ClaimNewRuns
	at      time.Time     // before its entry was proposed
	done    chan struct{} // closed when the fields below are set
	result  command.Result
	err     error // ErrOutcomeUnknown, or nil
}

// assignmentBytes is the usual size of the command of an assignment.
const assignmentBytes = 160

// creation is a command of an entry that creates a run.
type creation struct {
	command.CreateRun
	position int // of the command in the entry
}

// assignable reports whether a claim can get the new run at once. The run must have its first event (Started), and neither a
// host, nor a start time, nor a concurrency limit. A retry of a run is never assignable, because it inherits these properties.
func assignable(c *command.CreateRun) bool {
	return c.Started != nil && c.Holder == "" && c.StartAt == 0 && c.Limit == (event.Limit{}) && !c.Retry
}

// creations returns the commands of a group whose runs can be assigned. A group has the commands that become one entry. An
// assignment costs about as much as the creation of its run. So the entry must have room for as many commands, and as much
// cost, again.
func (g *group) creations() (all []creation) {
	if !g.fits(len(g.commands), len(g.commands)*assignmentBytes, g.cost) {
		return nil
	}
	position := 0
	for _, encoded := range g.commands {
		if encoded == nil {
			// The command was withdrawn or rejected, so it has no position in the entry.
			continue
		}
		if c, ok := command.Creation(encoded); ok && assignable(&c) {
			all = append(all, creation{c, position})
		}
		position++
	}
	return all
}

// reserve returns the assignments for the entry of a group. lt is the leader term in which it is proposed. The caller must call
// finish with the assignments.
func (a *assigner) reserve(lt *leaderTerm, g *group) (assignments []*assignment) {
	creations := g.creations()
	if len(creations) == 0 {
		return nil
	}
	// A claim gets a run only if its credential was checked after the last change of an access key.
	keysChanged := a.state.KeysChanged()
	a.lessor.withClaims(lt, func(cs *lease.Claims) {
		for i := range creations {
			c := &creations[i]
			w := cs.Reserve(&c.CreateRun, keysChanged)
			if w == nil {
				continue
			}
			// A claim has one assignment for all runs that it gets from this entry.
			if a.undelivered[w] == nil {
				assignments = append(assignments, a.begin(w))
			}
			assigned := &a.undelivered[w].command
			assigned.Runs = append(assigned.Runs, command.NewRun{Run: c.Run, Position: c.position})
		}
	})
	return assignments
}

// begin makes an assignment without runs. The caller has the lessor's lock.
func (a *assigner) begin(w *lease.Waiter) *assignment {
	c := w.Claim()
	assigned := &assignment{
		waiter: w, at: time.Now(), done: make(chan struct{}),
		command: command.ClaimNewRuns{Holder: c.Holder, Agent: c.Agent, LeaseMs: c.LeaseMs, TakeoverMs: c.TakeoverMs, Key: c.Key},
	}
	a.inFlight[c.Key], a.undelivered[w] = assigned, assigned
	return assigned
}

// finish gives the outcome of an entry to its assignments. Their results are the last ones of the entry. A claim that has
// certainly got no run goes on waiting.
func (a *assigner) finish(lt *leaderTerm, assignments []*assignment, results []command.Result, err error) {
	if len(assignments) == 0 {
		return
	}
	// l.core is the lessor's state in memory. It belongs to one leader term (servedTerm), and is changed only if that is still
	// the term of the entry.
	l := a.lessor
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.servedTerm == lt {
		l.updateCore()
	}
	for i, assigned := range assignments {
		if err == nil {
			// With 5 results and 2 assignments, for example, the assignments get results[3] and results[4].
			assigned.result = results[len(results)-len(assignments)+i]
		} else if errors.Is(err, ErrOutcomeUnknown) {
			assigned.err = err
		}
		// After any other error, the entry is certainly not in the log, and the result stays empty. The claim stops waiting only
		// if it has got runs, or may have got them.
		claimEnds := assigned.err != nil || len(assigned.result.Claimed()) > 0
		delete(a.inFlight, assigned.command.Key)
		if !claimEnds {
			delete(a.undelivered, assigned.waiter)
		}
		close(assigned.done)
		if l.servedTerm == lt {
			// Wake the claim, or let it wait again at its old position in the queue.
			l.core.Claims().Settle(assigned.waiter, claimEnds)
		}
	}
}

// takeAssignment returns the assignment that has or can have runs for a claim, or nil. The claim must have left its queue.
func (a *assigner) takeAssignment(w *lease.Waiter) *assignment {
	a.lessor.mu.Lock()
	defer a.lessor.mu.Unlock()
	defer delete(a.undelivered, w)
	return a.undelivered[w]
}

// awaitOutcome waits for the outcome of an assignment, and reports whether it has come.
func (a *assigner) awaitOutcome(ctx context.Context, assigned *assignment) bool {
	select {
	case <-assigned.done:
	case <-ctx.Done():
	case <-a.lessor.abort:
	}
	// If several cases were ready, select has chosen one at random. An outcome that is there must count.
	select {
	case <-assigned.done:
		return true
	default:
		return false
	}
}
