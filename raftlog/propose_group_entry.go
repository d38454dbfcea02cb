package raftlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// On the leader, a group of commands becomes one entry of the Raft log. This file writes that entry, and gives each command its
// outcome. For example, a group has the commands A, B and C, and B is rejected because the disks are full. The entry has A and C.
// They get the two results of the state machine, and B gets its error.

// commit proposes the group as one log entry, and another goroutine waits for the result. It calls done at the end.
//
// The leader term lt may have ended since it was loaded. Then Raft rejects the entry, unless this node was elected again in
// between. In that case the entry, with a time from lt, can come before the [command.LeaderStart] that sets the new term's clock.
// This does no harm, because Apply never lets time go back.
func (c *committer) commit(lt *leaderTerm, g *group, done func()) {
	// A command that stays out of the entry is nil in g.commands: it is rejected here, or its caller has withdrawn it.
	count, rejected := c.removeInadmissible(g)
	if count == 0 {
		// No command is left, so no entry is written.
		g.outcomes = make([]outcome, len(g.commands))
		g.failUnwritten(rejected)
		close(g.done)
		done()
		return
	}
	// If the entry creates runs, waiting hosts can get them at once. An assignment is an extra command for that.
	assignments := c.assigner.reserve(lt, g)
	entry := g.entry(count, assignments, lt.now())
	began := time.Now()
	future := c.raft.Apply(entry, enqueueTimeout)
	c.inFlight.Go(func() {
		defer done()
		if err := future.Error(); err != nil {
			err = applyError(err, future.Index() != 0)
			c.assigner.finish(lt, assignments, nil, err)
			g.fail(err)
			return
		}
		took := time.Since(began)
		c.metrics.commit.Observe(took.Seconds())
		// Followers learn of the commit from the next entry. The announcer tells them if none comes soon.
		c.announcer.Committed(future.Index(), took, c.queue.waiting())
		if len(assignments) > 0 {
			c.announcer.Announce(future.Index()) // a follower needs the runs for its response to the claim
		}
		c.commitDelay.expect(c.queue, count, took) // these writers will probably write again
		results, err := c.results(future, count+len(assignments))
		c.assigner.finish(lt, assignments, results, err)
		g.deliver(results, err, rejected)
	})
}

// entry encodes the count commands of the group that are left, and then the assignments.
func (g *group) entry(count int, assignments []*assignment, now event.Time) []byte {
	const maxHeaderBytes = 32
	size := maxHeaderBytes + len(assignments)*assignmentBytes
	for _, encoded := range g.commands {
		size += len(encoded)
	}
	// This memory is not reused, because Raft, the recent entries and the state machine keep parts of it.
	entry := command.AppendEntryHeader(make([]byte, 0, size), count+len(assignments))
	for _, encoded := range g.commands {
		entry = append(entry, encoded...)
	}
	for _, assigned := range assignments {
		entry = command.Encode(entry, &assigned.command)
	}
	command.SealEntry(entry, now)
	return entry
}

// results returns the results of the state machine to an entry with count commands.
func (c *committer) results(future raft.ApplyFuture, count int) ([]command.Result, error) {
	results, ok := future.Response().([]command.Result)
	if !ok || len(results) != count {
		c.fatal(fmt.Errorf("entry %d: the state machine returned %T for %d commands", future.Index(), future.Response(), count))
		return nil, ErrOutcomeUnknown
	}
	return results, nil
}

// deliver gives the results of its entry to the commands of the group.
func (g *group) deliver(results []command.Result, err error, rejected map[int]error) {
	if err != nil {
		g.fail(err)
		return
	}
	g.outcomes = make([]outcome, len(g.commands))
	g.failUnwritten(rejected)
	for i, encoded := range g.commands {
		if encoded == nil {
			continue
		}
		g.outcomes[i].result = results[0]
		results = results[1:]
	}
	close(g.done)
}

// failUnwritten sets the outcomes of the commands that are not in the entry.
func (g *group) failUnwritten(rejected map[int]error) {
	for i, c := range g.commands {
		switch err := rejected[i]; {
		case err != nil:
			g.outcomes[i].err = err
		case c == nil:
			g.outcomes[i].err = errNotAppended
		}
	}
}

// applyError returns errNotAppended if the entry is certainly not in the log, and otherwise ErrOutcomeUnknown.
// indexed says that the entry got an index. Then Raft may have stored or sent it, whatever the error says.
func applyError(err error, indexed bool) error {
	definite := errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) || errors.Is(err, raft.ErrRaftShutdown)
	if definite && !indexed {
		return fmt.Errorf("%w: %w", errNotAppended, err)
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}

// enqueueTimeout limits how long Raft's main loop can take to accept an entry.
const enqueueTimeout = time.Second
