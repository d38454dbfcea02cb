package client

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
)

// renewer renews the leases of all handles of one holder together. A host with a thousand runs then sends a few
// requests per lease time, not thousands. The first handle that joins starts the renewer. The last one that
// leaves ends it. The renewer also watches for the cancels of these runs.
//
// Each lease is renewed three times per lease time. After a failed renewal the next attempt comes sooner, so
// that the lease does not expire in the meantime. Each request also includes the leases that are due soon.
type renewer struct {
	of     *renewers
	holder event.HolderID
	ctx    context.Context // lives from the first handle to the last; the contexts of the handles end at other times
	end    context.CancelFunc
	done   sync.WaitGroup
	wake   chan struct{} // gets a token when a lease may be due earlier than expected

	mu      sync.Mutex
	members map[*Handle]*dueLease
	// cancelled has the runs whose cancel the cluster has named, and when this was last needed.
	cancelled map[event.RunID]time.Time
}

// dueLease says when a lease must be renewed next. There is at most one renewal of a lease at a time.
type dueLease struct {
	next    time.Time
	renewed bool // a renewal is in progress
}

// maxRenewals limits the runs in one request, so that the request body stays small enough even with long run
// ids.
const maxRenewals = 500

// renewers has the renewers of a client, one per holder.
type renewers struct {
	leases *leases
	mu     sync.Mutex
	all    map[event.HolderID]*renewer

	cancelsRejected atomic.Pointer[time.Time] // when a node last rejected a request for cancels
}

// join starts to renew h's lease, which was requested at the time asked. It ends when ctx is done or the handle
// leaves.
func (rs *renewers) join(ctx context.Context, h *Handle, asked time.Time) {
	holder := h.run.Lease.Holder
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.all[holder]
	if r == nil {
		r = &renewer{of: rs, holder: holder, wake: make(chan struct{}, 1), members: map[*Handle]*dueLease{}, cancelled: map[event.RunID]time.Time{}}
		r.ctx, r.end = context.WithCancel(context.Background())
		if rs.all == nil {
			rs.all = map[event.HolderID]*renewer{}
		}
		rs.all[holder] = r
		defer r.done.Go(r.run)
		defer r.done.Go(r.watchCancels)
	}
	r.mu.Lock()
	h.renewer = r
	h.unwatch = context.AfterFunc(ctx, func() { r.leave(h) })
	r.members[h] = &dueLease{next: asked.Add(h.term() / 3)}
	h.asked(!r.cancelled[h.run.RunID].IsZero()) // the cancel can arrive before the answer that gives the lease
	r.mu.Unlock()
	r.hurry()
}

// among returns those of the leases that a handle has.
func (rs *renewers) among(leases []Held) (own []Held) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		r.mu.Lock()
		for h := range r.members {
			if held := (Held{h.run.RunID, h.run.Epoch}); slices.Contains(leases, held) {
				own = append(own, held)
			}
		}
		r.mu.Unlock()
	}
	return own
}

// leave ends the renewals of h's lease. A renewal in progress is not stopped. leave may be called more than
// once.
func (r *renewer) leave(h *Handle) {
	r.of.mu.Lock()
	defer r.of.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.members, h)
	if len(r.members) == 0 && r.ctx.Err() == nil {
		r.end()
		delete(r.of.all, r.holder)
	}
}

// wait waits for the renewer's goroutines if the last handle has left.
func (r *renewer) wait() {
	if r.ctx.Err() != nil {
		r.done.Wait()
	}
}

func (r *renewer) hurry() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *renewer) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-r.wake:
		case <-r.ctx.Done():
			return
		}
		due, wait := r.take(time.Now())
		for some := range slices.Chunk(due, maxRenewals) {
			r.done.Go(func() { r.renew(some) })
		}
		timer.Reset(wait)
	}
}

// take returns the handles whose leases must be renewed now, and the time until the next lease may be due.
func (r *renewer) take(now time.Time) (due []*Handle, wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	soon := time.Duration(-1)
	for h, m := range r.members {
		if !m.renewed && !m.next.After(now) && (soon < 0 || h.term()/3 < soon) {
			soon = h.term() / 3
		}
	}
	wait = time.Hour
	for h, m := range r.members {
		switch {
		case m.renewed:
		case soon >= 0 && !m.next.After(now.Add(soon)):
			m.renewed = true
			due = append(due, h)
		default:
			wait = min(wait, m.next.Sub(now))
		}
	}
	return due, wait
}

// renew renews the leases of some handles in one request.
func (r *renewer) renew(some []*Handle) {
	defer r.hurry()
	began := time.Now()
	if len(some) == 1 {
		r.renewOne(some[0])
		return
	}
	held := make([]Held, len(some))
	shortest := r.of.leases.attempt
	for i, h := range some {
		held[i] = Held{h.run.RunID, h.run.Epoch}
		shortest = min(shortest, h.term()/3)
	}
	got, err := r.of.leases.renewAll(r.ctx, r.holder, 0, held, shortest)
	if err != nil || len(got) != len(some) {
		r.of.leases.log.DebugContext(r.ctx, "renewals failed", "holder", r.holder, "runs", len(some), "error", err)
		for _, h := range some {
			r.failed(h)
		}
		return
	}
	var lost []*Handle
	for i, h := range some {
		if got[i].OK {
			r.succeeded(h, began, got[i].CancelRequested)
		} else {
			lost = append(lost, h)
		}
	}
	for _, h := range lost { // a single renewal returns the full error with all its details
		r.renewOne(h)
	}
}

func (r *renewer) renewOne(h *Handle) {
	began := time.Now()
	got, err := r.of.leases.renew(r.ctx, runPath(h.run.RunID, "/lease"), h.run.Epoch, 0, min(h.term()/3, r.of.leases.attempt))
	if err == nil {
		r.succeeded(h, began, got.CancelRequested)
		return
	}
	r.of.leases.log.DebugContext(r.ctx, "renewal failed", "run", h.run.RunID, "epoch", h.run.Epoch, "error", err)
	h.learn(err)
	r.failed(h)
}

func (r *renewer) succeeded(h *Handle, began time.Time, cancelRequested bool) {
	h.confirm(began)
	h.asked(cancelRequested)
	r.schedule(h, began.Add(h.term()/3))
}

func (r *renewer) failed(h *Handle) {
	r.schedule(h, time.Now().Add(min(h.term()/10, time.Second)))
}

// schedule sets the time of a lease's next renewal, unless its handle has left.
func (r *renewer) schedule(h *Handle, next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.members[h]; m != nil {
		m.next, m.renewed = next, false
	}
}
