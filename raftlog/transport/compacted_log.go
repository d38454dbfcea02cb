package transport

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// Matching is a transport that lets Raft accept entries which follow a removed part of the log.
//
// A leader names the entry before those that it sends. If the follower does not have that entry, hashicorp/raft
// rejects the message, unless that entry is the follower's very last one. The leader then goes back entry by entry,
// to the first one if it still has that, and never gets further. A follower is in this situation if a snapshot,
// received or from a repair, replaced its log and a response was lost.
//
// Everything up to a snapshot is committed, so the leader has the same entries there (Ongaro's thesis, sections 3.6.3
// and 5.1). Matching removes these entries from the message, so the rest follows the entries that the follower has.
//
// It also lowers the message's commit index to the index of the message's last entry. The leader reads its commit index after
// it has chosen the entries, so the commit index can be higher. Raft would then apply the follower's entries beyond the
// message, and these can come from a former leader that no majority followed. In a message without entries, the previous
// entry counts as the last one.
//
// Matching passes on the incoming messages, so it has more jobs. It joins large entries that were sent in pieces. It records how
// far the leader is ([Progress]). It lets each [Interceptor] see a message first. And it can inject the message that starts an election ([Matching.Campaign]).
type Matching struct {
	Full
	// Progress has the leader's commit index before it is lowered.
	Progress Progress

	log          firstIndexer
	snapshot     func() uint64 // returns the index of the newest snapshot
	interceptors []Interceptor

	rpcs    chan raft.RPC
	stopped chan struct{}
	running sync.WaitGroup
}

// Interceptor can respond to an incoming message, and then returns true. Raft does not get that message.
type Interceptor func(raft.RPC) bool

// firstIndexer is the log. Only its first index is needed, 0 if it is empty.
type firstIndexer interface{ FirstIndex() (uint64, error) }

// Full has the methods that Raft expects from a transport.
type Full interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// NewMatching wraps t for a node with that log. snapshot returns the index of its newest snapshot. Stop it after
// Raft.
func NewMatching(t Full, log firstIndexer, snapshot func() uint64, interceptors ...Interceptor) *Matching {
	m := &Matching{Full: t, log: log, snapshot: snapshot, interceptors: interceptors, rpcs: make(chan raft.RPC), stopped: make(chan struct{})}
	m.running.Go(m.forward)
	return m
}

// Consumer implements raft.Transport.
func (m *Matching) Consumer() <-chan raft.RPC { return m.rpcs }

func (m *Matching) forward() {
	for {
		select {
		case rpc := <-m.Full.Consumer():
			m.Progress.record(rpc.Command)
			if c, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				rpc.Command = m.match(joinPieces(c))
			}
			if slices.ContainsFunc(m.interceptors, func(intercept Interceptor) bool { return intercept(rpc) }) {
				continue
			}
			if _, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
				m.install(rpc)
				continue
			}
			if !m.pass(rpc) {
				return
			}
		case <-m.stopped:
			return
		}
	}
}

// install gives a snapshot to Raft, and waits for the response. Raft takes no other message meanwhile.
func (m *Matching) install(rpc raft.RPC) {
	m.Progress.installing.Store(true)
	defer m.Progress.installing.Store(false)
	response := make(chan raft.RPCResponse, 1)
	m.pass(raft.RPC{Command: rpc.Command, Reader: rpc.Reader, RespChan: response})
	select {
	case a := <-response:
		rpc.Respond(a.Response, a.Error)
	case <-m.stopped:
	}
}

// pass gives a message to Raft's main loop. It returns false if the transport stops before.
func (m *Matching) pass(rpc raft.RPC) bool {
	select {
	case m.rpcs <- rpc:
		return true
	case <-m.stopped:
		return false
	}
}

// Campaign makes Raft stand for election at once, as if its leader had asked for this.
func (m *Matching) Campaign() {
	m.pass(raft.RPC{
		Command:  &raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}

// match returns the message without the entries in the removed part of the log, and with a commit index that is not beyond
// the message's last entry.
func (m *Matching) match(a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	removedUpTo := m.compactedUpTo(a)
	last := lastIndex(a)
	if removedUpTo == 0 && a.LeaderCommitIndex <= last {
		return a
	}
	adjusted := *a // a copy, because the leader may be in this process
	adjusted.LeaderCommitIndex = min(a.LeaderCommitIndex, last)
	if removedUpTo > 0 {
		// For example, the log is removed up to 10, and the message has the entries 8 to 12. Then 11 and 12 remain. Raft does not
		// check the previous entry if its index is 0.
		adjusted.Entries = a.Entries[min(removedUpTo-a.PrevLogEntry, uint64(len(a.Entries))):]
		adjusted.PrevLogEntry, adjusted.PrevLogTerm = 0, 0
	}
	return &adjusted
}

// compactedUpTo returns the index up to which a snapshot has replaced the log, if the entry before the message is in that part.
// Otherwise it returns 0, and Raft itself compares the message with the log.
func (m *Matching) compactedUpTo(a *raft.AppendEntriesRequest) uint64 {
	if a.PrevLogEntry == 0 {
		return 0
	}
	first, err := m.log.FirstIndex()
	if err != nil || first > 0 && a.PrevLogEntry >= first {
		return 0
	}
	// An entry counts as removed only if the snapshot includes it, and the log no longer has it.
	removedUpTo := m.snapshot()
	if first > 0 {
		removedUpTo = min(removedUpTo, first-1)
	}
	if a.PrevLogEntry > removedUpTo {
		return 0
	}
	return removedUpTo
}

// Stop ends the forwarding. Raft must have been shut down before.
func (m *Matching) Stop() {
	close(m.stopped)
	m.running.Wait()
}
