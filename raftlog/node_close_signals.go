package raftlog

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// Raft may leave a future without a result when it shuts down. This file has the waits that end all the same when a node closes.

// closeSignals tells the parts of a node that the node closes.
type closeSignals struct {
	closing <-chan struct{} // closed when Close begins: no new work starts
	abort   chan struct{}   // closed when Close stops waiting for open work
}

// await waits for a result of Raft, which may not come when Raft shuts down.
func (s closeSignals) await(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.abort:
		return ErrClosed
	}
}

// waitFor waits for g until ctx ends.
func waitFor(ctx context.Context, g *sync.WaitGroup) bool {
	done := make(chan struct{})
	go func() {
		g.Wait()
		close(done)
	}()
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}
