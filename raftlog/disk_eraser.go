package raftlog

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/durable"
)

// pendingFile exists in the data directory while the node's files can have deleted content. It contains the time at which
// that began. So restarts do not delay an erasure.
const pendingFile = "erasure-pending"

const (
	// checksPerDelay is how often the eraser checks for deletions within Config.EraseAfter: once a minute by default.
	checksPerDelay = 360
	// A node adds a random delay of up to Config.EraseAfter / spreadShare. So the nodes rarely erase at the same time.
	spreadShare = 6
	// The pauses after failed attempts double.
	firstErasePause = 100 * time.Millisecond
	maxErasePause   = time.Minute
)

// eraser removes deleted content from the node's files: first from the state, then from the log and the snapshots. It does
// this Config.EraseAfter after a deletion, or at once on request. Each node has its own, and nothing of it is replicated.
//
// A node does not remember what an earlier process has erased, because that can have been another version. So it erases
// once after each start: erased begins at zero, and the state's Deletions is zero only if the state was opened empty.
type eraser struct {
	state interface {
		Applied() uint64
		Deletions() uint64
		Erase(ctx context.Context) error
	}
	log          interface{ erase(context.Context) error }
	path         string // of pendingFile
	after        time.Duration
	pendingSince prometheus.Gauge
	logger       *slog.Logger
	requested    chan struct{} // capacity 1

	mu      sync.Mutex
	erased  erasurePoint // where the last complete erasure began
	wanted  uint64       // a request has asked to erase the deletions up to this log index
	step    string       // the name of the step at which the running erasure is. Empty: none runs
	failure error        // the error of that step, until the step is repeated
}

// erasurePoint is a moment in the history of the state. applied is the index of the last applied entry. deletions is a number
// that the state changes whenever its files may have got deleted content. So two points with the same number have no deletion
// between them.
type erasurePoint struct{ applied, deletions uint64 }

// now returns the present point. It reads applied first, so that deletions covers at least all entries up to that index.
func (e *eraser) now() erasurePoint {
	applied := e.state.Applied()
	return erasurePoint{applied, e.state.Deletions()}
}

// erasedUpTo reports whether the files have nothing that was deleted up to index. The caller holds mu.
func (e *eraser) erasedUpTo(index uint64) bool {
	now := e.now()
	// Either the last erasure began after that entry, or the entry is applied and nothing was deleted since that erasure began.
	return index <= e.erased.applied || index <= now.applied && now.deletions == e.erased.deletions
}

// progress says whether the deletions up to index have left the files. With start, the work begins at once.
func (e *eraser) progress(index uint64, start bool) event.ErasureProgress {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.erasedUpTo(index) {
		return event.ErasureProgress{State: event.ErasureDone}
	}
	if start && index > e.wanted {
		e.wanted = index
		select {
		case e.requested <- struct{}{}:
		default:
		}
	}
	switch {
	case e.failure != nil:
		return event.ErasureProgress{State: event.ErasureFailing, Detail: e.step + ": " + e.failure.Error()}
	case e.step != "":
		return event.ErasureProgress{State: event.ErasureRunning, Detail: e.step}
	case index > e.wanted:
		// Nobody has requested this erasure, so it waits for its regular time.
		return event.ErasureProgress{State: event.ErasurePending}
	case index > e.state.Applied():
		// The erasure is requested, but this node has not applied the deletion yet.
		return event.ErasureProgress{State: event.ErasureRunning, Detail: "catching up"}
	}
	return event.ErasureProgress{State: event.ErasureRunning}
}

// run erases until ctx ends.
func (e *eraser) run(ctx context.Context) {
	since, delay := e.readPending(), e.after+rand.N(e.after/spreadShare+1)
	for ctx.Err() == nil {
		e.mu.Lock()
		now, wanted := e.now(), e.wanted
		// pending: something was deleted since the last erasure began. requested: a request is not fulfilled yet.
		pending, requested := now.deletions != e.erased.deletions, !e.erasedUpTo(wanted)
		e.mu.Unlock()
		if pending && since.IsZero() {
			since = e.writePending(time.Now())
		}
		e.pendingSince.Set(float64(max(0, since.Unix()))) // the zero time is negative
		// Erase when the delay is over, or earlier for a request, as soon as this node has applied the requested entry.
		if pending && (requested && wanted <= now.applied || time.Since(since) >= delay) {
			began := time.Now()
			if !e.erase(ctx, now) {
				return
			}
			// Content that was deleted during the erasure can still be in the files, and its delay counts from began. If there is
			// none, the zero time removes pendingFile.
			if e.state.Deletions() == now.deletions {
				began = time.Time{}
			}
			since = e.writePending(began)
			continue
		}
		pause := e.after / checksPerDelay
		if requested { // the node is catching up
			pause = min(pause, firstErasePause)
		}
		select {
		case <-time.After(pause):
		case <-e.requested:
		case <-ctx.Done():
		}
	}
}

// erase removes what was deleted up to a point. It returns false if ctx ends before.
func (e *eraser) erase(ctx context.Context, upTo erasurePoint) bool {
	began := time.Now()
	// The state comes first, and takes longer. Meanwhile the followers and the continuous backup can fetch the entries with the
	// deletions from the log, before that is replaced.
	if !e.retryStep(ctx, "rewriting the state", e.state.Erase) || !e.retryStep(ctx, "replacing the log", e.log.erase) {
		return false
	}
	e.mu.Lock()
	e.erased, e.step = upTo, ""
	e.mu.Unlock()
	e.logger.Info("deleted content has left the files", "index", upTo.applied, "took", time.Since(began).Round(time.Millisecond))
	return true
}

// retryStep repeats a step until it succeeds. It returns false if ctx ends before.
func (e *eraser) retryStep(ctx context.Context, step string, do func(context.Context) error) bool {
	for pause := firstErasePause; ; pause = min(2*pause, maxErasePause) {
		e.setStep(step, nil)
		err := do(ctx)
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		e.setStep(step, err)
		e.logger.Warn("cannot erase deleted content yet", "step", step, "error", err)
		select {
		case <-time.After(pause):
		case <-e.requested:
		case <-ctx.Done():
			return false
		}
	}
}

func (e *eraser) setStep(step string, failure error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.step, e.failure = step, failure
}

// readPending returns the time in pendingFile, or zero if there is no such file. If the time is unreadable or in the
// future, the erasure is due now.
func (e *eraser) readPending() time.Time {
	text, err := os.ReadFile(e.path)
	if errors.Is(err, fs.ErrNotExist) {
		return time.Time{}
	}
	var since time.Time
	if err != nil || since.UnmarshalText(text) != nil || since.After(time.Now()) {
		return time.Now().Add(-e.after)
	}
	return since
}

// writePending stores since, or removes the file if since is zero. It returns since. An error is only logged: this process
// keeps the time in memory, so the erasure is late only if the node restarts.
func (e *eraser) writePending(since time.Time) time.Time {
	var err error
	if since.IsZero() {
		err = os.RemoveAll(e.path)
	} else {
		err = durable.WriteFile(e.path, since.UTC().AppendFormat(nil, time.RFC3339Nano))
	}
	if err != nil {
		e.logger.Warn("cannot note since when an erasure is pending", "error", err)
	}
	return since
}
