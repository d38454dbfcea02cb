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

// hashCheck compares the hash of this node's state with those of the other members, at the same log entry. If a majority agrees
// on another hash, it stops this node. Its next start repairs the state, unless the logs may differ, too. If nodes differ without
// such a majority, it logs that, and the node is not ready unless a majority has its hash.
//
// Every node does this for itself, also the leader, so no node has to trust another one's judgement. (In etcd, the leader
// checks its members and can stop all writes.)
type hashCheck struct {
	self  string
	raft  *raft.Raft
	state interface {
		Applied() uint64
		StateHashAt(index uint64) (hash uint64, known bool)
	}
	requests *peer.Client
	logs     logComparison
	failStop func(error)
	logger   *slog.Logger

	latest      atomic.Pointer[hashComparison] // nil: no comparison yet
	confirmedAt atomic.Uint64                  // the last log entry at which a majority had this node's state, for a metric
}

// run compares until ctx ends, or until this state is found to be wrong.
func (c *hashCheck) run(ctx context.Context) {
	tick := time.NewTicker(compareEvery)
	defer tick.Stop()
	last := hashComparison{}
	for index := uint64(0); ; index = c.state.Applied() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		// index is what this node had applied one tick ago. By now, the others have applied it, too.
		current := c.compare(ctx, index)
		if ctx.Err() != nil {
			return // the node closes, and its requests were cancelled
		}
		c.latest.Store(&current)
		if current.confirmed {
			c.confirmedAt.Store(index)
		}
		if current.status == stateDiverged {
			if cause := c.causeOf(ctx, &current); ctx.Err() == nil {
				c.failStop(fmt.Errorf("%w: at entry %d it has %016x, %s", cause, index, current.local, current.others()))
			}
			return
		}
		// Log a difference only when the set of differing members changes.
		if current.status == stateDisputed && !slices.Equal(current.differ, last.differ) {
			c.logger.Error("states differ between nodes", "index", index, "hash", current.hashOf(c.self), "others", current.others(),
				"majority", current.confirmed)
		}
		last = current
	}
}

// causeOf says why this node's state differs from the majority's. Either it has applied other entries, or it is faulty.
func (c *hashCheck) causeOf(ctx context.Context, a *hashComparison) error {
	unconfirmed := LogRange{First: c.confirmedAt.Load() + 1, Last: a.index}
	for _, s := range c.raft.GetConfiguration().Configuration().Servers {
		if !slices.Contains(a.differ, string(s.ID)) {
			continue
		}
		mayDiffer, err := c.logs.mayDiffer(ctx, s.Address, unconfirmed)
		if mayDiffer {
			return damage.ErrContradicted
		}
		if err != nil {
			c.logger.Warn("cannot compare the log with that of another member", "member", string(s.ID), "error", err)
		}
	}
	return damage.ErrDiverged
}

// compare asks every member for its state hash at index.
func (c *hashCheck) compare(ctx context.Context, index uint64) hashComparison {
	local, known := c.state.StateHashAt(index)
	conf, err := configuration(c.raft)
	if !known || err != nil {
		return hashComparison{index: index}
	}
	ctx, cancel := context.WithTimeout(ctx, compareEvery)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	hashes := map[string]uint64{c.self: local} // set before other goroutines write to it
	for _, s := range conf.Servers {
		if string(s.ID) == c.self {
			continue
		}
		asked.Go(func() {
			var reply StateHashReply
			if err := c.requests.Ask(ctx, s.Address, "StateHash", &StateHashArgs{index}, &reply); err != nil || !reply.countsFor(s.ID) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			hashes[string(s.ID)] = reply.Hash
		})
	}
	asked.Wait()
	return compareHashes(index, local, hashes, conf.Servers)
}

// hashStatus says whether this node's state is right.
type hashStatus uint8

const (
	// stateUnknown: too few nodes responded.
	stateUnknown hashStatus = iota
	// stateConfirmed: a majority has the same state.
	stateConfirmed
	// stateDisputed: another member has a different state, and no majority contradicts this node.
	stateDisputed
	// stateDiverged: a majority has another state.
	stateDiverged
)

// hashComparison is the result of one comparison.
type hashComparison struct {
	index     uint64
	local     uint64
	status    hashStatus
	confirmed bool     // a majority, this node included, has the same state
	differ    []string // the members with another state, sorted
	hashes    map[string]uint64
}

// compareHashes compares this node's hash (local) with the hashes of the members at one log index. The majority of the voters decides
// which hash is right, because clients got their results from a state that a majority has. hashes does not contain the members
// that could not respond.
func compareHashes(index, local uint64, hashes map[string]uint64, members []raft.Server) hashComparison {
	result := hashComparison{index: index, local: local, hashes: hashes}
	voters, votes := 0, map[uint64]int{}
	for _, s := range members {
		h, reported := hashes[string(s.ID)]
		if reported && h != local {
			result.differ = append(result.differ, string(s.ID))
		}
		if s.Suffrage == raft.Voter {
			voters++
			if reported {
				votes[h]++
			}
		}
	}
	slices.Sort(result.differ)
	quorum := voters/2 + 1
	result.confirmed = votes[local] >= quorum
	for h, count := range votes {
		if h != local && count >= quorum {
			result.status = stateDiverged
			return result
		}
	}
	switch {
	case len(result.differ) > 0:
		result.status = stateDisputed
	case result.confirmed:
		result.status = stateConfirmed
	}
	return result
}

// others lists the hashes of the members that differ.
func (a *hashComparison) others() string {
	all := make([]string, 0, len(a.hashes))
	for _, id := range a.differ {
		all = append(all, id+" has "+a.hashOf(id))
	}
	return strings.Join(all, ", ")
}

// hashOf is a member's hash in hex, or empty.
func (a *hashComparison) hashOf(id string) string {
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
	// NodeID is the node that responds.
	NodeID string
}

// countsFor reports whether the reply has the hash of that member. After a change of addresses, another node can respond at the
// member's address. That node's hash must not count twice.
func (r *StateHashReply) countsFor(member raft.ServerID) bool {
	return r.Known && r.NodeID == string(member)
}

// StateHash responds to the comparison of another node.
func (s *service) StateHash(args *StateHashArgs, reply *StateHashReply) error {
	if err := s.n.started(); err != nil {
		return err
	}
	reply.NodeID = s.n.cfg.NodeID
	reply.Hash, reply.Known = s.n.state.StateHashAt(args.Index)
	return nil
}

// check is the readiness check. It fails if another member has a different state, unless a majority has the same state as this
// node.
func (c *hashCheck) check() Check {
	a := c.latest.Load()
	switch {
	case a == nil || a.status == stateUnknown:
		return Check{"state", true, "not compared yet"}
	case len(a.differ) == 0:
		return Check{"state", true, fmt.Sprintf("as on the other nodes at entry %d", a.index)}
	case a.confirmed:
		return Check{"state", true, fmt.Sprintf("as on a majority at entry %d; different: %s", a.index, strings.Join(a.differ, ", "))}
	}
	return Check{"state", false, fmt.Sprintf("differs at entry %d: %s", a.index, a.others())}
}
