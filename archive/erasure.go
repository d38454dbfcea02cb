package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
)

// Deleted content normally leaves the bucket within two maintenance rounds, which are hours apart. With `runlog erase --wait`, an
// operator asks the leader to erase it at once, and polls the progress. This file has the request, the leader's queue of such
// requests, and the erasure itself. Deleted content can be in packs, and in the backup: in its bases (copies of the state) and its
// log objects (ranges of Raft entries). A pack is an object with the events of many ended runs.
//
// The methods belong to three types that embed each other: [leader] lasts for a Raft term, [session] while that leader writes
// to the bucket, and [rounds] does the session's maintenance.

// erasureRequest asks the leader whether the deletions up to Index have left the bucket. With Start, it erases them now.
type erasureRequest struct {
	Index uint64 `json:"index"`
	Start bool   `json:"start,omitempty"`
}

// Erasure reports whether the content that was deleted up to an applied index has left the bucket. It returns nil if the
// cluster has never used its archive.
//
// With start, it also makes the leader erase that content now, and does not wait for this work. Such an erasure deletes the
// backup of all earlier states, too.
func (a *Archive) Erasure(ctx context.Context, index uint64, start bool) (*event.ArchiveErasure, error) {
	if !a.State.Archive().Used {
		return nil, nil
	}
	reply, err := a.callLeader(ctx, request{Erasure: &erasureRequest{index, start}})
	if err == nil && reply.Erasure == nil { // an older leader has taken this for a status request
		return &event.ArchiveErasure{ErasureProgress: blocked("the leader's version cannot erase on request: upgrade the leader")}, nil
	}
	return reply.Erasure, err
}

func blocked(why string) event.ErasureProgress {
	return event.ErasureProgress{State: event.ErasureBlocked, Detail: why}
}

// erasureQueue has the requests to erase at once that a leader has got in its term. It is not stored. The next leader gets the
// requests again, because the client repeats them.
type erasureQueue struct {
	arrived chan struct{} // signals a new request. Its capacity is 1
	serving atomic.Bool   // an attempt is running

	mu           sync.Mutex
	wanted, done uint64    // the log indexes up to which an erasure is requested, and up to which it is finished
	retried      time.Time // when mayRetry last returned true
}

// serve calls erase if a request is not done yet. erase returns the index up to which the deletions have left the bucket.
// After an error the requests are dropped, because each attempt writes bases. So it is repeated only while a client waits.
func (e *erasureQueue) serve(erase func() (index uint64, err error)) error {
	// Clear the signal, because this call serves all requests so far.
	select {
	case <-e.arrived:
	default:
	}
	e.mu.Lock()
	pending := e.wanted > e.done
	e.mu.Unlock()
	if !pending {
		return nil
	}
	e.serving.Store(true)
	defer e.serving.Store(false)
	index, err := erase()
	e.mu.Lock()
	defer e.mu.Unlock()
	if err != nil {
		e.wanted = e.done
	} else {
		e.done = index
	}
	return err
}

// submit returns how far the erasure up to q.Index is. With q.Start, it also requests that erasure.
func (e *erasureQueue) submit(q erasureRequest) event.ErasureState {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case q.Index <= e.done:
		return event.ErasureDone
	case q.Index <= e.wanted:
		return event.ErasureRunning
	case !q.Start:
		return event.ErasurePending
	}
	e.wanted = q.Index
	signal(e.arrived)
	return event.ErasureRunning
}

// mayRetry reports whether a request may make failed work start again now, instead of after its backoff. It returns true at most
// once in each interval, and records that time.
func (e *erasureQueue) mayRetry(interval time.Duration) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.retried) < interval {
		return false
	}
	e.retried = time.Now()
	return true
}

// erasureRetryEvery is how often failed work is repeated while a client waits, as a multiple of Config.ShipEvery. Without a
// waiting client, the backoff after failures grows to half an hour.
const erasureRetryEvery = 10

// handleErasure handles a node's request about an erasure.
func (l *leader) handleErasure(ctx context.Context, q erasureRequest) (*event.ArchiveErasure, error) {
	if err := l.State.WaitApplied(ctx, q.Index); err != nil {
		return nil, err
	}
	state := l.State.Archive()
	reply := &event.ArchiveErasure{ErasureProgress: l.erasureProgress(state, q)}
	if warnings := l.warnings.Load(); warnings != nil {
		reply.Warnings = slices.Clone(*warnings)
	}
	if state.InheritedPacks > 0 {
		reply.Warnings = append(reply.Warnings, "This cluster was restored. The folder of the earlier cluster keeps its content until you delete it.")
	}
	return reply, nil
}

// erasureProgress returns how far the erasure of q is. With q.Start, it also queues that erasure, and retries failed work.
func (l *leader) erasureProgress(state *fsm.ArchiveState, q erasureRequest) event.ErasureProgress {
	switch _, pending := state.OldestErasure(); {
	case !pending:
		return event.ErasureProgress{State: event.ErasureDone}
	case !state.Enabled:
		return blocked("the archive is off: switch it on")
	case l.Store == nil:
		return blocked("the leader was started without --archive")
	}
	p := event.ErasureProgress{State: l.erasures.submit(q)}
	problem := l.problems.first()
	// problem is the error of an earlier attempt. While a new attempt runs, that error is not reported, because the attempt may
	// succeed. The exception is a bucket that does not respond, such as a hanging network directory: the attempt would never end.
	hangs := errors.Is(problem, errNoResponse)
	if problem == nil || p.State == event.ErasureDone || l.erasures.serving.Load() && !hangs {
		return p
	}
	// The erasure is failing, and an operator waits for it. End the backoff of the round and of the backup.
	if q.Start && l.erasures.mayRetry(erasureRetryEvery*l.ShipEvery) {
		signal(l.retryRound)
		if shipper := l.shipper.Load(); shipper != nil {
			shipper.Retry()
		}
	}
	return event.ErasureProgress{State: event.ErasureFailing, Detail: problem.Error()}
}

// maxBases is how many bases one attempt of eraseNow writes. Two are enough, unless the log objects are behind.
const maxBases = 3

// eraseNow does the work of two rounds at once. It returns the index up to which the deletions have left the bucket. Under
// load there are always newer deletions. So the state cannot say when the work is done, and eraseNow checks this itself.
func (r *rounds) eraseNow(ctx context.Context) (uint64, error) {
	index, began := r.State.Applied(), time.Now()
	// compareListing deletes the objects that the state does not know. It also waits for a pack that is being written, which can
	// contain a run that was deleted meanwhile.
	if err := r.compareListing(ctx); err != nil {
		return 0, err
	}
	deletedUpTo := r.State.LogTime()
	// rewriteStale replaces the packs that have deleted runs. It looks for them only if the flag r.rewrite is set.
	r.rewrite = true
	if err := r.rewriteStale(ctx); err != nil {
		return 0, err
	}
	if err := r.replaceBackup(ctx); err != nil {
		return 0, err
	}
	// A leader that was killed a moment ago can have left an unfinished upload. So check that this node may still write to the
	// bucket, and then drop all uploads from before began. None of them is its own, because the steps above have waited for those.
	if err := r.mayWrite(ctx); err != nil {
		return 0, err
	}
	r.dropUnfinished(ctx, began)
	// eraseOld deletes the replaced packs, which the backup does not need any more. replaceBackup has set r.erase, so the step is
	// due. stepIfDue clears that flag after a success.
	if err := stepIfDue(ctx, &r.erase, r.eraseOld); err != nil {
		return 0, err
	}
	return index, r.checkPacks(ctx, deletedUpTo)
}

// replaceBackup writes bases and deletes old objects, until the backup has nothing from before the present state.
func (r *rounds) replaceBackup(ctx context.Context) error {
	r.erase = true // makes eraseOld due, also if no base is needed
	// Status().Erased is the index up to which no object of the backup has deleted content. The backup keeps its two newest bases,
	// so it takes two new ones until the old content can be pruned.
	for index, bases := r.State.Applied(), 0; r.backup.Status().Erased < index; bases++ {
		if bases == maxBases {
			return errors.New("the continuous backup is behind, so its old objects cannot be deleted yet")
		}
		if err := r.writeBase(ctx); err != nil {
			return err
		}
		if err := r.backup.Prune(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkPacks returns an error if one of the cluster's own packs can have content that was deleted up to a log time. Packs that a
// restore has inherited from an earlier cluster do not count.
func (s *session) checkPacks(ctx context.Context, deletedUpTo event.Time) error {
	if oldest, pending := s.State.Archive().OldestErasure(); !pending || oldest > deletedUpTo {
		// No deletion up to that time is pending, so the check below could only give a false alarm. A damaged pack cannot be
		// replaced, so its deleted runs are overwritten with zeros instead, and it keeps its StaleSince.
		return nil
	}
	return s.State.EachPack(ctx, func(pack fsm.Pack) error {
		// StaleSince is when the first of the pack's runs was deleted or changed. 0: none was.
		if pack.StaleSince != 0 && pack.StaleSince <= deletedUpTo && !s.inherited(&pack) {
			return fmt.Errorf("%s can still have deleted content", packPath(pack.ID))
		}
		return nil
	})
}
