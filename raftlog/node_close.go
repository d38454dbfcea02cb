package raftlog

import (
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// Close gives leadership to another node, waits for open proposals, and closes Raft, the network, the log and the
// state, in this order. Waiting calls return ErrClosed or ErrOutcomeUnknown. A second call waits for the first one.
func (n *Node) Close() error {
	n.closeOnce.Do(func() { n.closeErr = n.shutdown() })
	return n.closeErr
}

func (n *Node) shutdown() error {
	wasLeader := n.leaderTransfer.leads()
	ctx, cancel := context.WithTimeout(context.Background(), 2*n.cfg.ElectionTimeout)
	if err := n.leaderTransfer.transfer(ctx); err != nil {
		n.logger.Warn("closing without handing over leadership", "error", err)
	}
	cancel()
	n.stop() // ends the background loops
	// Raft may leave futures without a result when it shuts down (hashicorp/raft#498). So everything that waits for one must
	// end first.
	if !n.committer.drain() {
		n.logger.Error("closing with proposals in flight")
	}
	// Keep the connections open while followers still forward commands to this node. They then get a clear rejection instead of
	// an unknown outcome.
	if wasLeader {
		n.leaderTransfer.awaitNewLeader()
	}
	// From here on, calls that still wait for Raft give up with ErrClosed.
	close(n.abort)
	// Wait for the running checks of the leadership, because Raft may not respond to them after its shutdown.
	n.quorumCheck.close()
	err := n.release()
	n.background.Wait()
	return errors.Join(err, n.state.Close())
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

// release closes Raft, the network and the files, as far as they are open. Open uses it, too.
func (n *Node) release() error {
	var errs []error
	// First close this node's clients for calls to other nodes, which exist together, and its server for their calls.
	if n.proposals != nil {
		n.proposals.Close(ErrClosed)
		n.requests.Close(ErrClosed)
	}
	if n.server != nil {
		n.server.Close()
	}
	n.repairSource.Close() // the copy of the state that a damaged node may be fetching
	// The network closes while Raft shuts down, because Raft may be reading a snapshot from it.
	var down raft.Future
	if n.raft != nil {
		down = n.raft.Shutdown()
	}
	if n.network != nil {
		errs = append(errs, n.network.Close())
	}
	if down != nil {
		errs = append(errs, down.Error())
		if n.cfg.OnStopped != nil {
			n.cfg.OnStopped()
		}
	}
	// matching is the transport's layer that forwards incoming messages to Raft. It must outlast Raft.
	if n.matching != nil {
		n.matching.Stop()
	}
	// Wait until the trimming of the log no longer uses the stores.
	if n.log != nil {
		n.log.Stop()
	}
	if n.stores != nil {
		errs = append(errs, n.stores.Close())
	}
	n.metrics.unregister()
	return errors.Join(errs...)
}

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
