package raftlog

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/peer"
)

// compareEvery is how often a node compares its state with the others'.
const compareEvery = time.Second

// comparison compares this node's state with the states of the other members. Every node does this for itself, also
// the leader, so no node has to trust another one's judgement. (In etcd, the leader checks its members and can stop
// all writes.)
type comparison struct {
	self  string
	raft  *raft.Raft
	state interface {
		Applied() uint64
		StateHashAt(index uint64) (hash uint64, known bool)
	}
	questions *peer.Client
	failStop  func(error)
	logger    *slog.Logger

	latest   atomic.Pointer[agreement] // nil: no comparison yet
	backedAt atomic.Uint64             // the last log entry at which a majority had the same state as this node
}

// run compares until ctx ends, or until this state is found to be wrong.
func (c *comparison) run(ctx context.Context) {
	tick := time.NewTicker(compareEvery)
	defer tick.Stop()
	last := agreement{}
	for index := uint64(0); ; index = c.state.Applied() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		// The others have also applied by now what this node had applied a round ago.
		now := c.compare(ctx, index)
		if ctx.Err() != nil {
			return // no node answered
		}
		c.latest.Store(&now)
		if now.backed {
			c.backedAt.Store(index)
		}
		if now.verdict == stateOdd {
			c.failStop(fmt.Errorf("%w: at entry %d it has %016x, %s", damage.ErrDiverged, index, now.mine, now.others()))
			return
		}
		if now.verdict == stateDisputed && !slices.Equal(now.differ, last.differ) {
			c.logger.Error("states differ between nodes", "index", index, "hash", now.hashOf(c.self), "others", now.others(),
				"majority", now.backed)
		}
		last = now
	}
}

// compare asks every member for its state hash at index.
func (c *comparison) compare(ctx context.Context, index uint64) agreement {
	mine, known := c.state.StateHashAt(index)
	conf, err := configuration(c.raft)
	if !known || err != nil {
		return agreement{index: index}
	}
	ctx, cancel := context.WithTimeout(ctx, compareEvery)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	hashes := map[string]uint64{c.self: mine} // set before other goroutines write to it
	for _, s := range conf.Servers {
		if string(s.ID) == c.self {
			continue
		}
		asked.Go(func() {
			var reply StateHashReply
			// A node of an older version does not know this question. It counts as a node that did not answer.
			if err := c.questions.Ask(ctx, s.Address, "StateHash", &StateHashArgs{index}, &reply); err != nil || !reply.countsFor(s.ID) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			hashes[string(s.ID)] = reply.Hash
		})
	}
	asked.Wait()
	return agree(index, mine, hashes, conf.Servers)
}

// stateVerdict says whether this node's state is right.
type stateVerdict uint8

const (
	// stateUnknown: too few nodes answered.
	stateUnknown stateVerdict = iota
	// stateBacked: a majority has the same state.
	stateBacked
	// stateDisputed: another member has a different state, and nobody knows which node is wrong.
	stateDisputed
	// stateOdd: a majority has another state.
	stateOdd
)

// agreement is the result of one comparison.
type agreement struct {
	index   uint64
	mine    uint64
	verdict stateVerdict
	backed  bool     // a majority, this node included, has the same state
	differ  []string // the members with another state, sorted
	hashes  map[string]uint64
}

// agree compares with the majority of the voters, because clients got their answers from a state that a majority has.
// hashes does not contain the members that could not answer.
func agree(index, mine uint64, hashes map[string]uint64, members []raft.Server) agreement {
	a := agreement{index: index, mine: mine, hashes: hashes}
	voters, votes := 0, map[uint64]int{}
	for _, s := range members {
		h, reported := hashes[string(s.ID)]
		if reported && h != mine {
			a.differ = append(a.differ, string(s.ID))
		}
		if s.Suffrage == raft.Voter {
			voters++
			if reported {
				votes[h]++
			}
		}
	}
	slices.Sort(a.differ)
	quorum := voters/2 + 1
	a.backed = votes[mine] >= quorum
	for h, count := range votes {
		if h != mine && count >= quorum {
			a.verdict = stateOdd
			return a
		}
	}
	switch {
	case len(a.differ) > 0:
		a.verdict = stateDisputed
	case a.backed:
		a.verdict = stateBacked
	}
	return a
}

// others lists the hashes of the members that differ.
func (a *agreement) others() string {
	all := make([]string, 0, len(a.hashes))
	for _, id := range a.differ {
		all = append(all, id+" has "+a.hashOf(id))
	}
	return strings.Join(all, ", ")
}

// hashOf is a member's hash in hex, or empty.
func (a *agreement) hashOf(id string) string {
	if h, reported := a.hashes[id]; reported {
		return fmt.Sprintf("%016x", h)
	}
	return ""
}

// StateHashArgs asks for a node's state hash at a log entry.
type StateHashArgs struct{ Index uint64 }

// StateHashReply contains the hash. Known is false if the node has not applied the entry yet, or applied it too long
// ago.
type StateHashReply struct {
	Known bool
	Hash  uint64
	// NodeID is the node that answers. Older versions name it only in the greeting of the connection.
	NodeID string
}

// countsFor reports whether the reply has the hash of that member. One hash must not count twice.
func (r *StateHashReply) countsFor(member raft.ServerID) bool {
	return r.Known && (r.NodeID == "" || r.NodeID == string(member))
}

// StateHash answers the comparison of another node.
func (s *service) StateHash(args *StateHashArgs, reply *StateHashReply) error {
	if err := s.n.started(); err != nil {
		return err
	}
	reply.NodeID = s.n.cfg.NodeID
	reply.Hash, reply.Known = s.n.state.StateHashAt(args.Index)
	return nil
}

// check fails if another member has a different state. A majority decides which node is wrong, but an operator should
// look at it.
func (c *comparison) check() Check {
	a := c.latest.Load()
	switch {
	case a == nil || a.verdict == stateUnknown:
		return Check{"state", true, "not compared yet"}
	case len(a.differ) == 0:
		return Check{"state", true, fmt.Sprintf("as on the other nodes at entry %d", a.index)}
	case a.backed:
		return Check{"state", true, fmt.Sprintf("as on a majority at entry %d; different: %s", a.index, strings.Join(a.differ, ", "))}
	}
	return Check{"state", false, fmt.Sprintf("differs at entry %d: %s", a.index, a.others())}
}
