package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client/internal/urgent"
)

// This file limits how many short requests a client sends at once. The others wait for a slot.

// slotsPerKind is how many short requests of one kind a client sends at once. Each needs a connection, and so an open file.
const slotsPerKind = 64

// shortRequests has slots for each kind, so that a host can read and a user can cancel while thousands of runs are created.
type shortRequests struct{ reads, writes, cancels *slots }

// slotsFor returns the slots for a call's kind, or nil if the call must not wait for a slot.
func (s shortRequests) slotsFor(ctx context.Context, r *call) *slots {
	switch route := path.Base(r.path); {
	case r.firstAttempt != nil, !r.waitUntil.IsZero(), r.header.Get("Run-Epoch") != "", urgent.Is(ctx):
		// An append, a long poll, a request of a run's holder, or another request that a host has marked as urgent.
		return nil
	case r.method == http.MethodGet:
		return s.reads
	case route == "lease", route == "leases", strings.HasPrefix(r.path, lockPath("")):
		// A request for a lease or a lock. A lease could expire while it waits.
		return nil
	case route == "cancel":
		return s.cancels
	}
	return s.writes
}

// slots lets calls take turns, in the order of their arrival.
type slots struct {
	taken        chan struct{}
	lastResponse atomic.Pointer[time.Time] // when a call last got its final response
}

func newSlots() *slots { return &slots{taken: make(chan struct{}, slotsPerKind)} }

// acquire waits for a slot, and returns what is left of the call's time limit. Only the wait since the last response to
// another call is subtracted. So while the cluster responds, a long queue fails no call. In an outage, all queued calls
// fail in about their usual time, and not one after another.
func (s *slots) acquire(ctx context.Context, limit time.Duration) (left time.Duration, err error) {
	select {
	case s.taken <- struct{}{}:
		return limit, nil
	default:
	}
	since := time.Now()
	select {
	case s.taken <- struct{}{}:
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: wait for a connection: %w", ErrUnavailable, context.Cause(ctx))
	}
	if last := s.lastResponse.Load(); last != nil && last.After(since) {
		since = *last
	}
	if left = limit - time.Since(since); left <= 0 {
		<-s.taken
		return 0, fmt.Errorf("%w: not sent, because the requests before it have failed", ErrUnavailable)
	}
	return left, nil
}

// release frees the slot of a call that has ended with err.
func (s *slots) release(err error) {
	if !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrOutcomeUnknown) {
		s.lastResponse.Store(new(time.Now()))
	}
	<-s.taken
}
