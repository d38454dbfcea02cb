package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A follower can serve an entry only when it knows that the entry is committed. This file lets the leader send its commit index
// at once, if no further entry will soon carry it. [Announcer] decides when, and the pipelines of [Early] send the message. A
// pipeline is the stream of AppendEntries messages to one follower.

// commit says that a leader has committed its log up to an index, in this term or an earlier one.
type commit struct{ index, term uint64 }

// Announce tells the followers that the log is committed up to index. Raft tells them only with the next entry, or when
// its timer ends. It does not wait for the network.
//
// term is the node's term, read after the commit. Only pipelines of this term pass the index on. For a pipeline of an
// earlier term, the index could name an entry that was replaced since.
func (e *Early) Announce(index, term uint64) {
	e.announced.Store(&commit{index, term})
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range e.pipelines {
		select {
		case p.commits <- struct{}{}:
		default:
		}
	}
}

// sendCommit sends a message without entries, if the follower has got entries and does not know that they are committed.
func (p *earlyPipeline) sendCommit() {
	// The channel p.sending is the pipeline's lock. p.next is a prepared message without entries, which continues the log after
	// the last entry that was sent.
	p.sending <- struct{}{}
	defer func() { <-p.sending }()
	args := p.next
	if p.broken == nil && p.raiseCommit(&args) {
		_, _ = p.send(&args, new(raft.AppendEntriesResponse)) // Raft gets the error with its next message
	}
}

// raiseCommit raises the commit index of a message to the announced one, but not beyond the message's last entry. It reports
// whether the index has changed.
func (p *earlyPipeline) raiseCommit(args *raft.AppendEntriesRequest) bool {
	c := p.early.announced.Load()
	if c == nil || c.term != args.Term || min(c.index, lastIndex(args)) <= args.LeaderCommitIndex {
		return false
	}
	args.LeaderCommitIndex = min(c.index, lastIndex(args))
	return true
}

// Announcer decides when the leader announces a commit.
//
// Each entry tells the followers of the commit before it. So a message of its own is needed only if no entry follows soon.
// If the last entries have each followed at once, the announcer expects another one, and announces the commit only if that
// entry is late. So load causes no additional messages. The methods can be called from any goroutine.
type Announcer struct {
	// Announce tells the followers that the entry at index is committed.
	Announce func(index uint64)

	mu     sync.Mutex
	index  uint64      // of the last commit
	soon   time.Time   // an entry that comes until then follows that commit at once
	streak int         // how many entries in a row have followed at once
	late   *time.Timer // announces the commit if no entry comes
}

const (
	// busyStreak is how many entries in a row must follow at once. Independent writers rarely do this by chance.
	busyStreak = 4
	// announceWithin limits the wait for the next entry.
	announceWithin = 2 * time.Millisecond
)

// Committed is called after each commit, which took this long. waiting says that the next entry is ready.
func (a *Announcer) Committed(index uint64, took time.Duration, waiting bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	// The next entry follows "at once" if it comes within the time that this commit took, and within announceWithin.
	a.index, a.soon = index, time.Now().Add(min(took, announceWithin))
	switch {
	case waiting: // the next entry carries the commit index
	case a.streak < busyStreak:
		// The cluster is not busy, so no entry is expected.
		a.Announce(index)
	case a.late == nil:
		// The cluster is busy. In this case and the next, the commit is announced only if no entry comes in time.
		a.late = time.AfterFunc(announceWithin, a.stopWaiting)
	default:
		a.late.Reset(announceWithin)
	}
}

func (a *Announcer) stopWaiting() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.Announce(a.index)
}

// Coming is called when the first command of the next entry is there. The entry may still wait for more commands.
func (a *Announcer) Coming() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.late != nil {
		a.late.Stop()
	}
	a.streak++
	if time.Now().After(a.soon) {
		a.streak = 0
	}
}
