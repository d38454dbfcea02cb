package steps

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// retryPause is the time between two calls that the cluster has not responded to. Each call has retries of its own.
const retryPause = 250 * time.Millisecond

// Two kinds of errors have similar names here. A refusal is any error that the cluster's rules have decided, such as that the
// host has lost its lease. An append is "rejected" only if its events are at fault, and then the work can go on.

// runWriter makes the appends of a run, one at a time, and its other requests. It retries each until the cluster responds or
// the work stops, so steps never see an unknown outcome. This file also classifies the errors, and checks the size of appends.
type runWriter struct {
	handle heldRun
	// ctx ends when the work must stop. Appends use it and not the context of their step, because a step that has
	// exceeded a deadline of its own must still store this failure.
	ctx        context.Context
	stop       context.CancelCauseFunc
	cleanupCtx context.Context // for the requests that clean up after the work has stopped
	lock       fifoLock        // of the appends

	// A start record says that an attempt of a step has begun. Most steps do not wait until it is stored. startRecords buffers
	// these records, and they go first in the next append.
	startRecords startRecordBuffer
}

func newRunWriter(ctx context.Context, h heldRun, stop context.CancelCauseFunc) *runWriter {
	w := &runWriter{handle: h, ctx: ctx, stop: stop, cleanupCtx: context.WithoutCancel(ctx), lock: newFIFOLock()}
	// An append without events stores only the buffered start records.
	w.startRecords.flush = func() {
		if err := w.append(); err != nil {
			w.stop(err)
		}
	}
	return w
}

// close stops the work, and waits for an append of start records that is in progress. It drops those that are still buffered.
func (w *runWriter) close() {
	w.stop(nil)
	defer w.lock.acquire()()
	w.startRecords.take()
}

// stopped returns why the work must stop, or nil. If the handle's context has ended, it first stops the work with that cause.
func (w *runWriter) stopped() error {
	if why := context.Cause(w.handle.Context()); why != nil {
		w.stop(why) // Run does this too, but in another goroutine
	}
	return context.Cause(w.ctx)
}

// append stores events, all or none, after the buffered start records. If [isRejected] is true for the error, none of
// the events was stored. After any other error, the work has stopped.
func (w *runWriter) append(events ...event.Event) error { return w.appendIf(w.stopped, events) }

// appendIf is like append, but calls check when no other append can come before this one. An error of check is the result.
// check must also return the error of stopped.
func (w *runWriter) appendIf(check func() error, events []event.Event) error {
	defer w.lock.acquire()()
	if err := check(); err != nil {
		return err
	}
	if err := checkSize(events); err != nil {
		return err
	}
	starts := w.startRecords.take()
	all := slices.Concat(starts, events)
	if len(starts) > 0 && checkSize(all) != nil {
		// Both together are too large for one append.
		if err := w.send(starts); err != nil {
			return err
		}
		starts, all = nil, events
	}
	err := w.send(all)
	if isRejected(err) && len(events) > 0 {
		// The events are at fault, so the start records wait for the next append.
		w.startRecords.putBack(starts)
	}
	return err
}

// send makes one append, if there are events. The caller holds w.lock.
func (w *runWriter) send(events []event.Event) error {
	if len(events) == 0 {
		return nil
	}
	unsettled := false // the handle has the events, and their outcome is unknown
	err := w.retry(func(ctx context.Context) (err error) {
		if unsettled {
			// A new Append could store the events twice. Settle finds out whether they are stored, and sends them only if not.
			err = w.handle.Settle(ctx)
		} else {
			_, err = w.handle.Append(ctx, events...)
		}
		unsettled = (unsettled || errors.Is(err, client.ErrOutcomeUnknown)) && !isRefusal(err)
		return err
	})
	if err == nil || isRejected(err) {
		return err
	}
	// The work has stopped during the append, whose outcome may be unknown. Try once more to find it out. If the append
	// has ended the run, the host must learn that it is stored.
	if unsettled && w.handle.Settle(w.cleanupCtx) == nil {
		return nil
	}
	w.stop(err)
	return w.stopped()
}

// request makes a request that is not an append. Its errors are those of append.
func (w *runWriter) request(call func(context.Context) error) error {
	err := w.retry(call)
	if err == nil || isRejected(err) {
		return err
	}
	w.stop(err)
	return w.stopped()
}

// retry repeats a call until the cluster responds or the work stops.
func (w *runWriter) retry(call func(context.Context) error) error {
	for {
		err := call(w.ctx)
		if err == nil || !isTransient(err) {
			return err
		}
		if sleep.For(w.ctx, retryPause) != nil {
			return w.stopped()
		}
	}
}

// isTransient reports whether the same call can succeed later.
func isTransient(err error) bool {
	// ErrCallInDoubt means that a proxy rejects the creation of a child run for good, although an earlier attempt may have got
	// through. It comes with ErrOutcomeUnknown, which would be retried below.
	if isRefusal(err) || errors.Is(err, client.ErrCallInDoubt) {
		return false
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code != "" { // without a code, it is a proxy response
		return p.Status >= http.StatusInternalServerError || p.Status == http.StatusTooManyRequests || p.Status == http.StatusRequestTimeout
	}
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrUpgradePending)
}

func isRefusal(err error) bool {
	_, ok := errors.AsType[event.Refusal](err)
	return ok
}

// isRejected reports whether the events of an append are at fault, and not the host or the cluster.
func isRejected(err error) bool {
	if p, ok := errors.AsType[*client.Problem](err); ok { // status 413 can also come from a reverse proxy with a lower limit
		return p.Status == http.StatusRequestEntityTooLarge && !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrUnavailable)
	}
	return errors.Is(err, event.ErrInvalidEvent) || errors.Is(err, event.ErrTooLarge)
}

// isLost reports whether the host can never write to the run again.
func isLost(err error) bool {
	return errors.Is(err, event.ErrFenced) || errors.Is(err, event.ErrRunEnded) || errors.Is(err, event.ErrRunDeleted)
}

// checkSize applies the limits of one append. A node can close the connection of a request that is far too large, and
// the client would then repeat that request for ever.
func checkSize(events []event.Event) error {
	total, largest := 0, 0
	for _, e := range events {
		limit := event.MaxEventBytes
		if e.Header.Type == event.TypeToolCallResult {
			limit = event.MaxResultBytes
		}
		if len(e.Raw) > limit {
			// The error names MaxEventBytes for a result, too. Its higher limit only leaves room for the ids beside the content.
			return &event.TooLarge{What: "bytes in one event", Limit: event.MaxEventBytes}
		}
		total, largest = total+len(e.Raw), max(largest, len(e.Raw))
	}
	switch {
	case len(events) > event.MaxBatchEvents:
		return &event.TooLarge{What: "events of one step", Limit: event.MaxBatchEvents}
	case total-largest > event.MaxBatchBytes && (total > event.MaxEventBytes || !takesRuns(events)):
		// The limit of a batch does not count its largest event. An append that takes the messages of queued runs may exceed
		// that limit, up to MaxEventBytes in all.
		return &event.TooLarge{What: "bytes in the events of one step, without the largest", Limit: event.MaxBatchBytes}
	}
	return nil
}

// takesRuns reports whether the events include an [event.TakeRecord]. With such an append, an open run reads its inbox: it takes
// the messages of the runs that are queued behind it. The append has each of their inputs twice, so it can be large.
func takesRuns(events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool {
		e.Header.Type = event.TypeRaw // event.Takes checks the type in the header, which nothing has filled in
		_, takes := event.Takes(&e)
		return takes
	})
}
