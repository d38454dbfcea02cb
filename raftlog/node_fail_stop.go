package raftlog

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/raftlog/damage"
)

// failure ends the node when it must not continue. Any part can report an error, from any goroutine. Only the first
// one counts.
type failure struct {
	dir    string // where damage is recorded
	notify func(error)
	logger *slog.Logger

	once  sync.Once
	first atomic.Pointer[error] // nil: no failure
}

// markDamaged records damage on disk at once, because the process may end soon in a panic of Raft.
func (f *failure) markDamaged(err error) {
	part, markErr := damage.Condemn(f.dir, err)
	if part != damage.None {
		f.logger.Error("damage found: the next start repairs it from the other nodes", "part", part, "error", errors.Join(err, markErr))
	} else if markErr != nil {
		f.logger.Error("cannot record why this node must not start again", "error", markErr)
	}
}

// fatal records the damage that err reports, and ends the node.
func (f *failure) fatal(err error) {
	f.markDamaged(err)
	f.end(err)
}

// end stores the failure and reports once that the node must stop.
func (f *failure) end(err error) {
	f.once.Do(func() {
		f.first.Store(&err)
		f.notify(err)
	})
}

// check returns the readiness check of the log store, whose name is storeName. After a failure, the check never passes again.
func (f *failure) check(storeName string) Check {
	if err := f.first.Load(); err != nil {
		return Check{"store", false, (*err).Error()}
	}
	return Check{"store", true, storeName}
}

// failStop stops the node because its log store failed or hangs. If this node is the leader, it first asks another
// voter to take over. Then the cluster need not wait for an election timeout.
func (n *Node) failStop(err error) {
	n.failure.markDamaged(err)
	// The node stops being ready at once. Its process is told to exit only after the nomination below.
	n.failure.first.CompareAndSwap(nil, &err)
	// started returns an error until the node is open. Before that, its parts do not exist, or this goroutine must not read them.
	// The role is read here and not in the goroutine below, because Raft gives up leadership as soon as it gets the store's
	// error.
	leads := n.started() == nil && n.leaderTransfer.leads()
	go func() {
		if leads {
			n.leaderTransfer.nominateBest()
		}
		n.failure.end(err)
	}()
}

// Abandon leaves the cluster without using the disk, which may hang. If this node is the leader, another voter takes
// over. All connections to other nodes are closed. Abandon returns within two seconds. Then the process should exit.
// But a process may be unable to exit while a system call hangs. Its open sockets would then keep other nodes and clients
// waiting.
func (n *Node) Abandon() {
	if n.leaderTransfer.leads() {
		n.leaderTransfer.nominateBest()
	}
	ctx, cancel := context.WithTimeout(context.Background(), abandonTimeout)
	defer cancel()
	var closing sync.WaitGroup
	closing.Go(func() { _ = n.network.Close() }) // the other nodes need no message
	waitFor(ctx, &closing)
}
