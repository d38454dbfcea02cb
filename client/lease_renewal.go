package client

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
)

// renewer renews all leases of one holder together. A holder is the name under which a host has its leases, and a [Handle] is the
// host's access to one leased run. A host with a thousand runs then sends a few requests per lease time, not thousands. The first
// handle that joins starts the renewer. The last one that leaves ends it. The renewer also watches for the cancels of these runs.
//
// Each lease is renewed three times per lease time. After a failed renewal the next attempt comes sooner, so
// that the lease does not expire in the meantime. Each request also includes the leases that are due soon.
type renewer struct {
	registry *renewers
	holder   event.HolderID
	ctx      context.Context // lives from the first handle to the last; the contexts of the handles end at other times
	end      context.CancelFunc
	done     sync.WaitGroup
	wake     chan struct{} // gets a token when a lease may be due earlier than expected

	mu      sync.Mutex
	handles map[*Handle]*dueLease
	// cancelled has the runs for which the cluster has reported a cancel. The time is that of the report, or the last time
	// at which the run had a handle. host_cancel_watch.go uses it to forget old entries.
	cancelled map[event.RunID]time.Time
}

// dueLease says when a lease must be renewed next. There is at most one renewal of a lease at a time.
type dueLease struct {
	next     time.Time
	renewing bool // a renewal is in progress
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

// join starts to renew h's lease. requestedAt is the estimated start of the lease, from which the first renewal is timed. The
// renewals end when ctx is done or the handle leaves.
func (rs *renewers) join(ctx context.Context, h *Handle, requestedAt time.Time) {
	holder := h.run.Lease.Holder
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.all[holder]
	if r == nil {
		r = &renewer{registry: rs, holder: holder, wake: make(chan struct{}, 1), handles: map[*Handle]*dueLease{}, cancelled: map[event.RunID]time.Time{}}
		r.ctx, r.end = context.WithCancel(context.Background())
		if rs.all == nil {
			rs.all = map[event.HolderID]*renewer{}
		}
		rs.all[holder] = r
		// Start the goroutines only at the end of join, when the renewer has its first handle.
		defer r.done.Go(r.run)
		defer r.done.Go(r.watchCancels)
	}
	r.mu.Lock()
	h.renewer = r
	h.unwatch = context.AfterFunc(ctx, func() { r.leave(h) })
	r.handles[h] = &dueLease{next: requestedAt.Add(h.leaseTime() / 3)}
	h.cancelIfRequested(!r.cancelled[h.run.RunID].IsZero()) // the cancel can arrive before the response that gives the lease
	r.mu.Unlock()
	r.wakeUp()
}

// among returns those of the given leases for which this client has a handle. A claim uses it, so that it does not take over
// the client's own expired leases.
func (rs *renewers) among(leases []Held) (own []Held) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		r.mu.Lock()
		for h := range r.handles {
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
	r.registry.mu.Lock()
	defer r.registry.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.handles, h)
	if len(r.handles) == 0 && r.ctx.Err() == nil {
		r.end()
		delete(r.registry.all, r.holder)
	}
}

// wait waits for the renewer's goroutines if the last handle has left.
func (r *renewer) wait() {
	if r.ctx.Err() != nil {
		r.done.Wait()
	}
}

func (r *renewer) wakeUp() {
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
		due, wait := r.takeDue(time.Now())
		for batch := range slices.Chunk(due, maxRenewals) {
			r.done.Go(func() { r.renew(batch) })
		}
		timer.Reset(wait)
	}
}

// takeDue returns the handles whose leases must be renewed now, and the time until the next lease may be due.
func (r *renewer) takeDue(now time.Time) (due []*Handle, wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// First find out whether a lease is due. If so, the request also renews all leases that are due within window, so that
	// the leases get into step. window is the shortest renewal interval of the due leases, or -1 if none is due.
	window := time.Duration(-1)
	for h, lease := range r.handles {
		if !lease.renewing && !lease.next.After(now) && (window < 0 || h.leaseTime()/3 < window) {
			window = h.leaseTime() / 3
		}
	}
	wait = time.Hour
	for h, lease := range r.handles {
		switch {
		case lease.renewing:
			// renew wakes the loop when this renewal has ended.
		case window >= 0 && !lease.next.After(now.Add(window)):
			lease.renewing = true
			due = append(due, h)
		default:
			wait = min(wait, lease.next.Sub(now))
		}
	}
	return due, wait
}

// renew renews the leases of some handles in one request.
func (r *renewer) renew(batch []*Handle) {
	defer r.wakeUp()
	began := time.Now()
	if len(batch) == 1 {
		r.renewOne(batch[0])
		return
	}
	held := make([]Held, len(batch))
	// One attempt may take Config.AttemptTimeout, but no longer than the renewal interval of any lease in the batch.
	timeout := r.registry.leases.defaultAttemptTimeout
	for i, h := range batch {
		held[i] = Held{h.run.RunID, h.run.Epoch}
		timeout = min(timeout, h.leaseTime()/3)
	}
	// The lease time 0 keeps the time of each lease, here and in renewOne.
	got, err := r.registry.leases.renewAll(r.ctx, r.holder, 0, held, timeout)
	if err != nil || len(got) != len(batch) {
		r.registry.leases.log.DebugContext(r.ctx, "renewals failed", "holder", r.holder, "runs", len(batch), "error", err)
		for _, h := range batch {
			r.failed(h)
		}
		return
	}
	var lost []*Handle
	for i, h := range batch {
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
	got, err := r.registry.leases.renew(r.ctx, runPath(h.run.RunID, "/lease"), h.run.Epoch, 0, min(h.leaseTime()/3, r.registry.leases.defaultAttemptTimeout))
	if err == nil {
		r.succeeded(h, began, got.CancelRequested)
		return
	}
	r.registry.leases.log.DebugContext(r.ctx, "renewal failed", "run", h.run.RunID, "epoch", h.run.Epoch, "error", err)
	h.stopIfLost(err)
	r.failed(h)
}

// succeeded records a renewal that the cluster has accepted. The new lease time counts from began, when the request was sent.
func (r *renewer) succeeded(h *Handle, began time.Time, cancelRequested bool) {
	h.confirm(began)
	h.cancelIfRequested(cancelRequested)
	r.schedule(h, began.Add(h.leaseTime()/3))
}

func (r *renewer) failed(h *Handle) {
	r.schedule(h, time.Now().Add(min(h.leaseTime()/10, time.Second)))
}

// schedule sets the time of a lease's next renewal, unless its handle has left.
func (r *renewer) schedule(h *Handle, next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lease := r.handles[h]; lease != nil {
		lease.next, lease.renewing = next, false
	}
}
