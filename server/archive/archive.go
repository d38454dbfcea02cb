package archive

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/fsm"
)

// ErrNeeded is the error of a node without a bucket in a cluster that has archived runs.
var ErrNeeded = errors.New("the cluster has moved runs to its archive, and this node has no archive")

// Archive is the archive as one node sees it. Call [New], open the state machine with [Archive.Packs] and the log with
// [Archive.HandleRequest], which serves the requests of other nodes. Then call [Archive.Start]. After that, all methods can be
// called from any goroutine.
type Archive struct {
	node
	leader  atomic.Pointer[leader] // nil: this node is not the leader
	stop    context.CancelFunc
	ctx     context.Context // ends with Close
	running sync.WaitGroup
	// interrupted is the work of a leader whose term was ended by Close. FinishBackup uses it to upload the last entries to
	// the backup. It is nil if the node was not the leader at Close.
	interrupted atomic.Pointer[leader]
}

// New returns an archive. It sends no request. The caller must call [Archive.Close].
func New(cfg Config, logger *slog.Logger) *Archive {
	a := &Archive{Config: cfg.withDefaults(), logger: logger}
	a.ctx, a.stop = context.WithCancel(context.Background())
	a.reader = newReader(a.ctx, a.Store, a.CacheBytes, logger)
	return a
}

// Packs returns the source from which the state machine reads archived runs. A pack is an object with many ended runs.
func (a *Archive) Packs() fsm.PackSource { return a.reader }

// Start begins the work in the background. It fails with [ErrNeeded] if the node cannot work without a bucket.
func (a *Archive) Start(n Node) error {
	a.Node = n
	if a.Store == nil && hasPacks(n.State.Archive()) {
		return ErrNeeded
	}
	// Lead calls a.lead for each term in which this node is the leader. The other goroutines run on every node.
	a.running.Go(func() { n.Log.Lead(a.ctx, a.lead) })
	if a.Store == nil {
		a.running.Go(func() { a.stopAtFirstPack(a.ctx) })
		return nil
	}
	// findFolder checks that this node sees the cluster's folder in its bucket.
	a.running.Go(func() { a.findFolder(a.ctx) })
	a.running.Go(func() { a.dropLocalCopies(a.ctx) })
	a.running.Go(func() { a.reportDamage(a.ctx) })
	return nil
}

// Close ends the work and all reads of the bucket, and waits for them. Call it before the log is closed, and
// [Archive.FinishBackup] when the log has stopped.
func (a *Archive) Close() {
	// A new leader first tries to become the owner of the folder. Only the owner can upload its last entries.
	a.awaitOwnershipAttempt()
	a.stop()
	a.running.Wait()
	a.reader.close()
}

// lead does the leader's work until its term ends.
func (a *Archive) lead(ctx context.Context, term uint64) {
	l := newLeader(&a.node, term)
	a.leader.Store(l)
	l.run(ctx)
	a.leader.Store(nil)
	// If Close has ended the term, the Raft log is still running and can commit more entries. So the last upload to the
	// backup must wait for FinishBackup. If the node has only lost its leadership, it uploads its last entries now.
	if a.ctx.Err() != nil {
		a.interrupted.Store(l)
		return
	}
	l.finishBackup()
}

// stopAtFirstPack stops a node without a bucket when it learns of a pack after its start. This happens if the node was
// down when the archive was switched on, or if the pack was only in its log.
func (a *Archive) stopAtFirstPack(ctx context.Context) {
	if a.await(ctx, hasPacks) == nil {
		a.Fatal(ErrNeeded)
	}
}

func hasPacks(s *fsm.ArchiveState) bool { return s.Packs > 0 }
