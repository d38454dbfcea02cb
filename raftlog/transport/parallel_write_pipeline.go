package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// earlyPipeline is the stream of AppendEntries messages to one follower, during one term. It lets the leader send entries while
// it still writes them to its own disk ([Early]). It has three jobs:
//
//   - It sends the entries of each write at once, and sends new commit indexes.
//   - It drops Raft's later message with the same entries.
//   - It holds the follower's response back until the leader's own write is durable. So Raft sees the same order as without
//     this pipeline: first its own write, then the response.
type earlyPipeline struct {
	inner     raft.AppendPipeline
	early     *Early
	writes    chan *write
	commits   chan struct{} // has a token after [Early.Announce]
	responses chan raft.AppendFuture
	closed    chan struct{}
	running   sync.WaitGroup

	// sending is the lock of inner and of the fields below. It is a channel, because a goroutine that waits for a mutex
	// stops the clock of testing/synctest.
	sending chan struct{}
	next    raft.AppendEntriesRequest // an empty message that follows all that was sent. Term 0: nothing was sent
	broken  error                     // why a message could not be sent
}

// lastIndex returns the index up to which a follower has the leader's log when it has accepted the message.
func lastIndex(a *raft.AppendEntriesRequest) uint64 { return a.PrevLogEntry + uint64(len(a.Entries)) }

// AppendEntries implements raft.AppendPipeline. It returns a nil future if the entries were sent before. Raft does not use
// the future.
func (p *earlyPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sending <- struct{}{}
	defer func() { <-p.sending }()
	// p.next.PrevLogEntry is the last entry that was sent. A message that ends there or earlier is dropped, without an error.
	if p.broken != nil || len(args.Entries) > 0 && lastIndex(args) <= p.next.PrevLogEntry {
		return nil, p.broken
	}
	p.raiseCommit(args) // [Early.Announce] may have got a newer commit index while Raft prepared the message
	return p.send(args, resp)
}

// sendWrites sends the entries of writes, and announced commits, until the pipeline is closed.
func (p *earlyPipeline) sendWrites() {
	for {
		select {
		case w := <-p.writes:
			p.sendWrite(w)
		case <-p.commits:
			p.sendCommit()
		case <-p.closed:
			return
		}
	}
}

// sendWrite sends the entries of a write, if they are the next ones for the follower and belong to the pipeline's term.
func (p *earlyPipeline) sendWrite(w *write) {
	p.sending <- struct{}{}
	defer func() { <-p.sending }()
	first, last := w.entries[0], w.entries[len(w.entries)-1]
	if p.broken != nil || first.Index != p.next.PrevLogEntry+1 || first.Term != p.next.Term || last.Term != p.next.Term {
		return
	}
	args := p.next
	args.Entries, args.LeaderCommitIndex = w.entries, w.committed
	p.raiseCommit(&args)                                  // the entries may be committed before they are sent
	_, _ = p.send(&args, new(raft.AppendEntriesResponse)) // Raft gets the error with its next message
}

// send sends a message, and records how far it goes. The caller holds the lock.
func (p *earlyPipeline) send(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	future, err := p.inner.AppendEntries(args, resp) // this removes entries from args if the message is too large
	p.broken = err
	if err != nil || lastIndex(args) < p.next.PrevLogEntry {
		// After an error, or a message that ends before what was sent already, p.next stays as it is.
		return future, err
	}
	p.next = *args
	p.next.Entries = nil
	if n := len(args.Entries); n > 0 {
		p.next.PrevLogEntry, p.next.PrevLogTerm = args.Entries[n-1].Index, args.Entries[n-1].Term
	}
	return future, nil
}

// Consumer implements raft.AppendPipeline.
func (p *earlyPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// passResponses gives the follower's responses to Raft, in their order, until the pipeline is closed.
func (p *earlyPipeline) passResponses() {
	for {
		select {
		case response := <-p.inner.Consumer():
			if !p.awaitDurable(response.Request().Entries) {
				return
			}
			select {
			case p.responses <- response:
			case <-p.closed:
				return
			}
		case <-p.closed:
			return
		}
	}
}

// awaitDurable waits until the leader has these entries on disk. It returns false if the pipeline is closed before.
func (p *earlyPipeline) awaitDurable(entries []*raft.Log) bool {
	w := p.early.unfinished.Load()
	// The response need not wait if no write is unfinished, or if it is only about entries before that write.
	if w == nil || len(entries) == 0 || entries[len(entries)-1].Index < w.entries[0].Index {
		return true
	}
	select {
	case <-w.durable:
		return true
	case <-p.closed:
		return false
	}
}

// Close implements raft.AppendPipeline.
func (p *earlyPipeline) Close() error {
	if p.early.remove(p) {
		close(p.closed)
	}
	defer p.running.Wait()
	return p.inner.Close() // this ends a send that waits
}
