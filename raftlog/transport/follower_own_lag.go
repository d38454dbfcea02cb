package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Progress is what a follower knows about its leader's log. Raft cannot say how far a follower is behind: its commit
// index is never beyond its own log, and heartbeats carry none. So Progress watches the messages about the log, which are the
// AppendEntries requests other than heartbeats. The methods can be called from any goroutine.
type Progress struct {
	mu        sync.Mutex
	committed uint64
	at        time.Time // of the last message about the log. Zero: there was none, or a snapshot came after it

	installing atomic.Bool // Raft receives or restores a snapshot
}

// record updates the progress with a message from another node.
func (p *Progress) record(command any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch c := command.(type) {
	case *raft.AppendEntriesRequest:
		// Heartbeats do not come here, so this is a message about the log.
		p.committed, p.at = max(p.committed, c.LeaderCommitIndex), time.Now()
	case *raft.InstallSnapshotRequest:
		p.committed, p.at = max(p.committed, c.LastLogIndex), time.Time{}
	}
}

// Committed returns the highest index that a leader has called committed.
func (p *Progress) Committed() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.committed
}

// followWithin is how old the last message about the log can be. A leader sends one every [repeatEvery], unless the
// follower is still writing the last one. A write can take three seconds.
const followWithin = 5 * time.Second

// Following reports whether the leader sends its log. It does not while it prepares or sends a snapshot, although its
// heartbeats continue.
func (p *Progress) Following() bool { return p.HeardSince(time.Now().Add(-followWithin)) }

// Starved reports whether the leader sends neither its log nor a snapshot.
func (p *Progress) Starved() bool { return !p.Following() && !p.installing.Load() }

// HeardSince reports whether a message about the log has come at that time or later.
func (p *Progress) HeardSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.at.Before(t)
}
