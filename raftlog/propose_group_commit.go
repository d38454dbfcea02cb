package raftlog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/transport"
)

// The leader writes one group at a time. Meanwhile, the next group collects commands. With several writes at a time, the
// groups would be smaller, and each group costs a write and a sync on every node.
//
// Another node sends up to two groups to the leader at a time. There they become part of the leader's groups.
const (
	writtenGroups   = 1
	forwardedGroups = 2
)

// enqueueTimeout limits how long Raft's main loop can take to accept an entry.
const enqueueTimeout = time.Second

// committer brings commands to the log, wherever the leader is, and returns the results of the state machine. Commands wait
// in its queue, and all that wait at the same time leave as one group. On the leader, a group becomes one log entry (group
// commit). Other nodes forward the group to the leader. The committer retries nothing: the callers do that (propose.go).
type committer struct {
	closeSignals
	raft       *raft.Raft
	leadership *leadership
	lessor     *lessor      // renews the lease of a host whose command is rejected because of overload or full disks
	assigner   *assigner    // gives new runs to waiting hosts, in the entry that creates these runs
	proposals  *peer.Client // sends groups to the leader
	state      interface {
		Roster() *event.Roster
		WaitApplied(ctx context.Context, index uint64) error
		WholeRecords(ctx context.Context, run event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	}
	noSpace           *atomic.Bool // commands that make the log grow are rejected
	splitBrain        *splitBrain
	fatal             func(error)
	metrics           *metrics
	unknownOutcomeLog unknownOutcomeLog

	leaderWait      time.Duration // how long a proposal waits for a leader
	deadlines       sync.Pool     // stopped timers of proposals
	electionTimeout time.Duration

	admission   admission
	encoder     encoder
	queue       *queue
	commitDelay commitDelay              // lets the next group wait briefly for the writers of the last one
	announcer   transport.Announcer      // decides when the followers get an extra message about a commit
	pauses      <-chan (<-chan struct{}) // no group is sent until the received channel is closed
	loop        sync.WaitGroup           // run
	inFlight    sync.WaitGroup           // groups that were sent. Only run adds to it
}

// run sends one group after the other until the node closes. The groups are committed in the order of the queue.
func (c *committer) run() {
	// The two channels are semaphores. A group takes a slot before it leaves the queue, and frees the slot with done.
	written, forwarded := make(chan struct{}, writtenGroups), make(chan struct{}, forwardedGroups)
	for {
		slots := forwarded
		if c.leadership.leaderTerm.Load() != nil {
			slots = written // a new leader does not wait for groups that it has sent to the previous one
		}
		select {
		case slots <- struct{}{}:
		case <-c.closing:
			return
		}
		g := c.nextGroup()
		if g == nil {
			return
		}
		c.metrics.groupSize.Observe(float64(len(g.commands)))
		done := func() { <-slots }
		if lt := c.leadership.leaderTerm.Load(); lt != nil {
			c.commit(lt, g, done)
		} else {
			c.inFlight.Go(func() {
				defer done()
				c.forward(g)
			})
		}
	}
}

// nextGroup waits for a group. It returns nil when the node closes.
func (c *committer) nextGroup() *group {
	for {
		select {
		case <-c.queue.ready:
		case resume := <-c.pauses:
			// Another part, such as a leadership transfer, stops the writes until it closes resume.
			<-resume
			continue
		case <-c.closing:
			return nil
		}
		if !c.queue.waiting() {
			continue // the signal was for commands of the last group
		}
		// An entry is coming, which also tells the followers about the last commit. So the announcer stops its timer for that.
		c.announcer.Coming()
		c.commitDelay.wait(c.queue)
		if g := c.queue.take(); g != nil {
			return g
		}
	}
}

// commit proposes the group as one log entry, and another goroutine waits for the result.
//
// The leader term lt may have ended since it was loaded. Then Raft rejects the entry, unless this node was elected again in
// between. In that case the entry, with a time from lt, can come before the [event.LeaderStart] that sets the new term's clock.
// This does no harm, because Apply never lets time go back.
func (c *committer) commit(lt *leaderTerm, g *group, done func()) {
	count, rejected := c.admissible(g)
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
		c.announcer.Committed(future.Index(), took, c.queue.waiting())
		if len(assignments) > 0 {
			c.announcer.Announce(future.Index()) // a follower needs the runs for its response to the claim
		}
		c.commitDelay.expect(c.queue, count, took)
		results, err := c.results(future, count+len(assignments))
		c.assigner.finish(lt, assignments, results, err)
		g.deliver(results, err, rejected)
	})
}

// entry encodes the count commands of the group that are left, and then the assignments.
func (g *group) entry(count int, assignments []*assignment, now event.Time) []byte {
	size := 32 + len(assignments)*assignmentBytes // 32 bytes are enough for the entry's header
	for _, command := range g.commands {
		size += len(command)
	}
	// This memory is not reused, because Raft, the recent entries and the state machine keep parts of it.
	entry := event.AppendEntryHeader(make([]byte, 0, size), count+len(assignments))
	for _, command := range g.commands {
		entry = append(entry, command...)
	}
	for _, assigned := range assignments {
		entry = event.AppendCommand(entry, &assigned.command)
	}
	event.SealEntry(entry, now)
	return entry
}

// level returns the level that all members support, as far as this node knows. A roster with 0 has the first level, LevelRuns.
func (c *committer) level() event.Level { return max(c.state.Roster().Level, event.LevelRuns) }

// admissible changes the group: it sets the commands that must not be written now to nil. It returns how many commands are
// left, and the error of each removed one by its position. A command that is nil already was withdrawn by its caller.
func (c *committer) admissible(g *group) (count int, rejected map[int]error) {
	level := c.level()
	noSpace, conflict := c.noSpace.Load(), c.splitBrain.err()
	for i, command := range g.commands {
		var err error
		switch {
		case command == nil:
			// A withdrawn command is neither counted nor rejected.
			continue
		case conflict != nil:
			// Split brain: this node is a cluster of its own, but a node of its bootstrap list belongs to another one.
			err = conflict
		case exceeds(command, level) && !(g.fromPeer[i] && provesLevel(command)):
			// The command needs a newer level than all members support. The exception (provesLevel) is a compressed append from
			// another node. That node compresses only after it has applied the newer level, so this one is just a moment behind.
			err = ErrUpgrading
		case noSpace && event.Grows(command):
			// The disks are nearly full. The host of a rejected append is alive, so its lease is renewed.
			c.lessor.renewRejected(command)
			err = ErrNoSpace
		default:
			count++
			continue
		}
		if rejected == nil {
			rejected = make(map[int]error)
		}
		rejected[i], g.commands[i] = err, nil
	}
	return count, rejected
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

// results returns the results of the state machine to an entry with count commands.
func (c *committer) results(future raft.ApplyFuture, count int) ([]event.Result, error) {
	results, ok := future.Response().([]event.Result)
	if !ok || len(results) != count {
		c.fatal(fmt.Errorf("entry %d: the state machine returned %T for %d commands", future.Index(), future.Response(), count))
		return nil, ErrOutcomeUnknown
	}
	return results, nil
}

// deliver gives the results of its entry to the commands of the group.
func (g *group) deliver(results []event.Result, err error, rejected map[int]error) {
	if err != nil {
		g.fail(err)
		return
	}
	g.outcomes = make([]outcome, len(g.commands))
	g.failUnwritten(rejected)
	for i, command := range g.commands {
		if command == nil {
			continue
		}
		g.outcomes[i].result = results[0]
		results = results[1:]
	}
	close(g.done)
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

// drainTimeout limits how long Close waits for open proposals. Raft finishes them within an election timeout, unless
// its disk or the state machine hangs.
const drainTimeout = 5 * time.Second

// drain is called when the node closes. It fails the queued commands and waits for the sent ones. It returns false if
// this takes too long.
func (c *committer) drain() bool {
	c.queue.close()
	c.loop.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	return waitFor(ctx, &c.inFlight)
}
