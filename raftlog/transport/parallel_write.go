package transport

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Early is a transport that sends new entries while the leader writes them to its own disk. hashicorp/raft sends them
// only afterwards, so that each entry would wait for two syncs in a row.
//
// Raft does not notice this. Its write to the log still returns when the entries are durable, and Raft gets no follower's
// response to them before that. When Raft then sends the same entries itself, Early leaves that message out.
// docs/adr/0059-sending-while-writing.md says why this is safe.
//
// A pipeline is Raft's stream of messages to one follower. Early wraps each one in an [earlyPipeline], which does the sending.
type Early struct {
	Full
	committed  func() uint64          // returns Raft's commit index
	unfinished atomic.Pointer[write]  // the write whose entries may have been sent, and are not durable yet. nil: there is none
	announced  atomic.Pointer[commit] // the newest commit index for the followers; see Announce

	mu        sync.Mutex
	pipelines []*earlyPipeline // one for each follower that has caught up. None if this node is not the leader
}

// write is one write to the leader's log.
type write struct {
	entries   []*raft.Log
	committed uint64        // the commit index when it began
	durable   chan struct{} // closed when the entries are on disk. If the write fails, it stays open
}

// NewEarly wraps t. committed returns Raft's commit index.
func NewEarly(t Full, committed func() uint64) *Early {
	return &Early{Full: t, committed: committed}
}

// Writing sends entries that are about to be written to the log. It does not wait for the network. The caller calls
// durable when they are on disk, before the next write. If it does not, nothing is sent early any more.
func (e *Early) Writing(entries []*raft.Log) (durable func()) {
	w := e.offer(entries)
	if w == nil {
		return func() {}
	}
	// Let the goroutines of the pipelines run first, because the entries take longer to reach a follower's disk. Otherwise the
	// caller's sync blocks this thread, and the pipelines wait until Go's runtime has woken another thread.
	runtime.Gosched()
	return func() {
		close(w.durable)
		e.unfinished.Store(nil)
	}
}

// offer gives entries to the pipelines. It returns nil if they must not be sent early.
func (e *Early) offer(entries []*raft.Log) *write {
	e.mu.Lock()
	defer e.mu.Unlock()
	// If a write is still unfinished here, it has failed, and the node is about to stop.
	if len(e.pipelines) == 0 || !onlyCommands(entries) || e.unfinished.Load() != nil {
		return nil
	}
	w := &write{entries: entries, committed: e.committed(), durable: make(chan struct{})}
	e.unfinished.Store(w)
	for _, p := range e.pipelines {
		select {
		case p.writes <- w:
		default: // the follower is slow, and gets the entries from Raft
		}
	}
	return w
}

// Unwritten returns the index of the last entry that followers may get although it is not on this node's disk, or 0.
func (e *Early) Unwritten() uint64 {
	if w := e.unfinished.Load(); w != nil {
		return w.entries[len(w.entries)-1].Index
	}
	return 0
}

// onlyCommands reports whether there are entries, and none of them is Raft's own. A change of the members takes effect
// on each node that stores it, so it keeps the usual order.
func onlyCommands(entries []*raft.Log) bool {
	return len(entries) > 0 && !slices.ContainsFunc(entries, func(l *raft.Log) bool { return l.Type != raft.LogCommand })
}

// AppendEntriesPipeline implements raft.Transport.
func (e *Early) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := e.Full.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	p := &earlyPipeline{
		inner: inner, early: e, writes: make(chan *write, 1), commits: make(chan struct{}, 1), responses: make(chan raft.AppendFuture),
		closed: make(chan struct{}), sending: make(chan struct{}, 1),
	}
	p.running.Go(p.sendWrites)
	p.running.Go(p.passResponses)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pipelines = append(e.pipelines, p)
	return p, nil
}

// remove forgets a pipeline. It returns false if it has done this before.
func (e *Early) remove(p *earlyPipeline) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	i := slices.Index(e.pipelines, p)
	if i >= 0 {
		e.pipelines = slices.Delete(e.pipelines, i, i+1)
	}
	return i >= 0
}
