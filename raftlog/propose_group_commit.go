package raftlog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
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
		Roster() *command.Roster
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
