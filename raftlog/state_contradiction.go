package raftlog

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/peer"
)

// Raft assumes that no committed entry is ever replaced. An old copy that nobody has noticed (member_old_copy.go) can break that.
// An intact node then has acknowledged writes that the cluster lacks, and must not lose them, too. It can find out in three ways:
//
//   - The leader's entries have another term, and Raft would replace this node's entries ([termComparison]).
//   - They have the same term, because that term has had two leaders. Raft takes them for equal, and only the hashes of the states
//     differ. The logs then show that the state is not to blame ([logComparison]).
//   - The leader has trimmed those entries, and offers a snapshot. Its history of the terms rules them out ([termMemory]).

// termComparison compares the terms in a leader's messages with those of this node's committed entries. One goroutine uses it.
type termComparison struct {
	log           raft.LogStore
	lastCommitted func() (uint64, error) // returns the last entry of the log that is known to be committed, or 0
	currentTerm   func() uint64
	failStop      func(error)

	leaderTerm uint64
	// committed was the last committed entry when that leader was first heard. Zero: there is nothing left to compare.
	committed datadir.Position
	failed    error
}

// intercept stops the node instead of giving Raft a message that contradicts it. It reports whether it has responded.
func (c *termComparison) intercept(rpc raft.RPC) bool {
	switch m := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		c.compare(m.Term, m.PrevLogEntry, m.PrevLogTerm)
		for _, entry := range m.Entries {
			c.compare(m.Term, entry.Index, entry.Term)
		}
	case *raft.InstallSnapshotRequest:
		c.compare(m.Term, m.LastLogIndex, m.LastLogTerm)
	}
	if c.failed != nil {
		rpc.Respond(nil, c.failed)
	}
	return c.failed != nil
}

// compare checks that the leader of leaderTerm may have an entry with that index and term.
func (c *termComparison) compare(leaderTerm, index, term uint64) {
	if leaderTerm > c.leaderTerm {
		c.leaderTerm, c.committed = leaderTerm, c.readCommitted()
	}
	// A deposed leader can have entries that were never committed, and Raft rejects it.
	if c.committed.Index == 0 || index == 0 || c.failed != nil || leaderTerm < max(c.leaderTerm, c.currentTerm()) {
		return
	}
	agrees := term >= c.committed.Term // terms never go down in a log
	if index <= c.committed.Index {
		var own raft.Log
		agrees = c.log.GetLog(index, &own) != nil || own.Term == term
	}
	switch {
	case !agrees:
		c.failed = fmt.Errorf("%w: the leader's entry %d has term %d", damage.ErrContradicted, index, term)
		c.failStop(c.failed)
	case index == c.committed.Index:
		c.committed = datadir.Position{}
	}
}

// readCommitted returns the last committed entry of the log, or none.
func (c *termComparison) readCommitted() datadir.Position {
	var entry raft.Log
	if index, err := c.lastCommitted(); err != nil || index == 0 || c.log.GetLog(index, &entry) != nil {
		return datadir.Position{}
	}
	return datadir.Position{Index: entry.Index, Term: entry.Term}
}

// compareLogsWithin limits how long two nodes can take to read their logs.
const compareLogsWithin = 30 * time.Second

// logComparison compares this node's log with that of another member.
type logComparison struct {
	log      raft.LogStore
	terms    *termMemory
	requests *peer.Client
}

// LogRange names the entries from First to Last. It is empty if First is higher.
type LogRange struct{ First, Last uint64 }

// LogDigestReply is the digest of the part of a range that a node's log still has.
type LogDigestReply struct {
	LogRange
	Digest uint64
	// Terms is the node's history, which reaches further back than its log.
	Terms datadir.TermHistory
}

// mayDiffer reports whether the member at addr can have applied other entries in a range than this node.
func (c logComparison) mayDiffer(ctx context.Context, addr raft.ServerAddress, r LogRange) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, compareLogsWithin)
	defer cancel()
	r, err := remaining(c.log, r)
	if err != nil {
		return false, err
	}
	var theirs LogDigestReply
	if err := c.requests.Ask(ctx, addr, "LogDigest", &r, &theirs); err != nil {
		return false, err
	}
	return c.mayDifferFrom(ctx, r, theirs)
}

// mayDifferFrom compares a range of this node's log with the part of it that a member still has.
func (c logComparison) mayDifferFrom(ctx context.Context, r LogRange, theirs LogDigestReply) (bool, error) {
	// A term has had two leaders. This shows even if the entries that differ are trimmed.
	if c.terms.current().Conflicts(theirs.Terms) {
		return true, nil
	}
	// The member has trimmed all these entries. Nothing shows that they were equal, and a repair would destroy this node's.
	if r.First <= r.Last && theirs.First > r.Last {
		return true, nil
	}
	ours, err := digestOf(ctx, c.log, theirs.LogRange)
	return err == nil && ours != theirs.Digest, err
}

// LogDigest responds to a [logComparison].
func (c *connection) LogDigest(args *LogRange, reply *LogDigestReply) (err error) {
	if err := c.n.started(); err != nil {
		return err
	}
	*reply, err = digestOfRemaining(c.ctx, c.n.guard, *args)
	reply.Terms = c.n.terms.current()
	return err
}

// digestOfRemaining hashes the part of a range that the log still has.
func digestOfRemaining(ctx context.Context, log raft.LogStore, r LogRange) (LogDigestReply, error) {
	r, err := remaining(log, r)
	if err != nil {
		return LogDigestReply{}, err
	}
	digest, err := digestOf(ctx, log, r)
	return LogDigestReply{LogRange: r, Digest: digest}, err
}

// remaining returns the part of a range that the log still has.
func remaining(log raft.LogStore, r LogRange) (LogRange, error) {
	first, err := log.FirstIndex()
	if err != nil {
		return r, err
	}
	last, err := log.LastIndex()
	return LogRange{max(r.First, first), min(r.Last, last)}, err
}

// digestOf hashes the commands in a range. It leaves out Raft's own entries, because each node writes the first one itself.
func digestOf(ctx context.Context, log raft.LogStore, r LogRange) (uint64, error) {
	digest := xxhash.New()
	for index := r.First; index <= r.Last && ctx.Err() == nil; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return 0, err
		}
		if entry.Type == raft.LogCommand {
			digest.Write(binary.BigEndian.AppendUint64(nil, index))
			digest.Write(entry.Data)
		}
	}
	return digest.Sum64(), ctx.Err()
}
