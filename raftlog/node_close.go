package raftlog

import (
	"context"
	"errors"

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
	// Raft may leave futures without a result when it shuts down. So everything that waits for one must end first.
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

// release closes Raft, the network and the files. Open calls it after an error, too, so each part can be missing.
func (n *Node) release() error {
	n.closePeerCalls()
	errs := n.closeRaftAndNetwork()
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

// closePeerCalls ends the internal RPC in both directions.
func (n *Node) closePeerCalls() {
	if n.proposals != nil { // the two clients for calls to other nodes are created together
		n.proposals.Close(ErrClosed)
		n.requests.Close(ErrClosed)
	}
	if n.server != nil {
		n.server.Close()
	}
	n.repairSource.Close() // the copy of the state that a damaged node may be fetching
}

// closeRaftAndNetwork closes the network while Raft shuts down, because Raft may be reading a snapshot from it.
func (n *Node) closeRaftAndNetwork() (errs []error) {
	var shutdown raft.Future
	if n.raft != nil {
		shutdown = n.raft.Shutdown()
	}
	if n.network != nil {
		errs = append(errs, n.network.Close())
	}
	if shutdown != nil {
		errs = append(errs, shutdown.Error()) // waits until Raft has stopped
		if n.cfg.OnStopped != nil {
			n.cfg.OnStopped()
		}
	}
	if n.matching != nil { // the transport's layer that hands incoming messages to Raft must outlast Raft
		n.matching.Stop()
	}
	return errs
}
