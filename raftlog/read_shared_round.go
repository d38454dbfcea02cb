package raftlog

import (
	"context"
	"sync"
)

// Before a linearizable read, the leader checks with a round of requests to the other nodes that it still leads. The result is
// the commit index that the read must wait for.

// sharedRounds lets concurrent callers share one such round. Unlike singleflight, a caller never joins a running round, whose
// result could be older than its call. It gets the result of a round that has begun after its call.
type sharedRounds struct {
	doRound    func() (index uint64, err error) // one round
	maxRunning int                              // rounds at the same time. Further callers share the next one

	mu      sync.Mutex
	next    *round // collects callers. nil: there are none
	running int
	closed  bool
	done    sync.WaitGroup
}

type round struct {
	done  chan struct{}
	index uint64
	err   error
}

// await returns the result of the next round.
func (rs *sharedRounds) await(ctx context.Context) (uint64, error) {
	r := rs.join()
	if r == nil {
		return 0, ErrClosed
	}
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// join returns the next round, or nil after close.
func (rs *sharedRounds) join() *round {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.closed {
		return nil
	}
	if rs.next == nil {
		// This caller is the first of the next round. If maxRunning rounds are running, the first goroutine that finishes starts it.
		rs.next = &round{done: make(chan struct{})}
		if rs.running < rs.maxRunning {
			rs.running++
			rs.done.Go(rs.run)
		}
	}
	return rs.next
}

// run executes rounds until no caller waits.
func (rs *sharedRounds) run() {
	for r := rs.begin(); r != nil; r = rs.begin() {
		r.index, r.err = rs.doRound()
		close(r.done)
	}
}

// begin takes the next round. If there is none, the calling goroutine must end.
func (rs *sharedRounds) begin() (r *round) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r, rs.next = rs.next, nil
	if r == nil {
		rs.running--
	}
	return r
}

// close rejects new callers, and waits for the rounds of the others.
func (rs *sharedRounds) close() {
	rs.mu.Lock()
	rs.closed = true
	rs.mu.Unlock()
	rs.done.Wait()
}
