package archive

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
)

// Deleted content normally leaves the bucket within two maintenance rounds, which are hours apart. With `runlog erase --wait`, an
// operator asks for this at once. The command repeats its request until the erasure is done, and any node passes it on to the
// leader. This file queues these requests, and reports the progress. erasure_round.go does the work.

// erasureRequest asks the leader whether the deletions up to Index have left the bucket. With Start, it erases them now.
type erasureRequest struct {
	Index uint64 `json:"index"`
	Start bool   `json:"start,omitempty"`
}

// Erasure reports whether the content that was deleted up to an applied index has left the bucket. It returns nil if the
// cluster has never used its archive.
//
// If start is true, the leader also begins to erase that content, and with it the backup of all earlier states. Erasure does not
// wait for this work.
func (a *Archive) Erasure(ctx context.Context, index uint64, start bool) (*event.ArchiveErasure, error) {
	if !a.State.Archive().Used {
		return nil, nil
	}
	reply, err := a.callLeader(ctx, request{Erasure: &erasureRequest{index, start}})
	return reply.Erasure, err
}

func blocked(why string) event.ErasureProgress {
	return event.ErasureProgress{State: event.ErasureBlocked, Detail: why}
}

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
	// l.problems has the errors of the leader's background jobs.
	if problem := l.problems.first(); l.isErasureFailing(p.State, problem) {
		if q.Start {
			l.endBackoffs()
		}
		return event.ErasureProgress{State: event.ErasureFailing, Detail: problem.Error()}
	}
	return p
}

// isErasureFailing reports whether an erasure counts as failing. problem is the error of an earlier attempt, or nil.
func (l *leader) isErasureFailing(state event.ErasureState, problem error) bool {
	switch {
	case problem == nil || state == event.ErasureDone:
		return false
	case errors.Is(problem, errNoResponse): // the bucket hangs, so a running attempt would never end
		return true
	}
	return !l.erasures.serving.Load() // a running attempt may succeed
}

// erasureRetryEvery is how often failed work is repeated while a client waits, as a multiple of Config.ShipEvery. Without a
// waiting client, the backoff after failures grows to half an hour.
const erasureRetryEvery = 10

// endBackoffs makes a failed maintenance round and the backup try again now, because an operator waits for them.
func (l *leader) endBackoffs() {
	if !l.erasures.mayRetry(erasureRetryEvery * l.ShipEvery) {
		return
	}
	signal(l.retryRound)
	if shipper := l.shipper.Load(); shipper != nil {
		shipper.Retry()
	}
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

// serve calls erase if a request is not done yet. erase returns the index up to which the deletions have left the bucket. After an
// error the requests are dropped, because each attempt uploads copies of the state. So it is repeated only while a client waits.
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
