package steps

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// retryPause is the time between two calls that the cluster has not responded to. Each call has retries of its own.
const retryPause = 250 * time.Millisecond

// runWriter makes the appends of a run, one at a time, and its other requests. It retries each until the cluster responds or
// the work stops, so steps never see an unknown outcome. A request has one of three results:
//
//   - nil: it has succeeded.
//   - An error for which [isRejected] is true: its content is at fault, such as an invalid event. The work goes on.
//   - Any other error, such as a lost lease: the work on the run has stopped.
type runWriter struct {
	handle heldRun
	// ctx ends when the work must stop. Appends use it and not the context of their step, because a step that has
	// exceeded a deadline of its own must still store this failure.
	ctx        context.Context
	stop       context.CancelCauseFunc
	cleanupCtx context.Context // for the requests that clean up after the work has stopped
	lock       fifoLock        // of the appends
	deferred   deferredRecords
}

func newRunWriter(ctx context.Context, h heldRun, stop context.CancelCauseFunc) *runWriter {
	w := &runWriter{handle: h, ctx: ctx, stop: stop, cleanupCtx: context.WithoutCancel(ctx), lock: newFIFOLock()}
	// The buffer's timer calls flush. An append without events stores only the deferred records.
	w.deferred.flush = func() {
		if err := w.append(); err != nil {
			w.stop(err)
		}
	}
	return w
}

// close stops the work, and waits for an append of deferred records that is in progress. It drops those that are still buffered.
func (w *runWriter) close() {
	w.stop(nil)
	defer w.lock.acquire()()
	w.deferred.take()
}

// stopped returns why the work must stop, or nil.
func (w *runWriter) stopped() error {
	if why := context.Cause(w.handle.Context()); why != nil {
		w.stop(why) // Run does this too, but in another goroutine, which may be later
	}
	return context.Cause(w.ctx)
}

// append stores events, all or none, after the deferred records.
func (w *runWriter) append(events ...event.Event) error { return w.appendIf(w.stopped, events) }

// appendIf is like append, but calls check when no other append can come before this one. An error of check is the result.
// check must also return the error of stopped. With children, the events are step records, and the append also creates
// these deferred children.
func (w *runWriter) appendIf(check func() error, events []event.Event, children ...client.NewCall) error {
	defer w.lock.acquire()()
	if err := check(); err != nil {
		return err
	}
	if err := checkSize(events); err != nil {
		return err
	}
	deferred := w.deferred.take()
	if len(deferred) > 0 && checkSize(slices.Concat(deferred, events)) != nil {
		// Both together are too large for one append.
		if err := w.send(deferred, nil); err != nil {
			return err
		}
		deferred = nil
	}
	return w.send(deferred, events, children...)
}

// appendLater stores a record with the next append. It waits only if many records do so already.
func (w *runWriter) appendLater(record event.Event) {
	if w.deferred.add(record) {
		return
	}
	w.deferred.insertLast(record)
	w.deferred.flush()
}

// send makes one append, if there is something to store. The caller holds w.lock.
func (w *runWriter) send(deferred, own []event.Event, children ...client.NewCall) error {
	events := slices.Concat(deferred, own)
	if len(events) == 0 {
		return nil
	}
	unsettled := false // the handle has the events, and their outcome is unknown
	err := w.retry(func(ctx context.Context) (err error) {
		switch {
		case unsettled:
			// A new Append could store the events twice. Settle finds out whether they are stored, and sends them only if not.
			err = w.handle.Settle(ctx)
		case len(children) > 0:
			_, err = w.handle.AppendWithChildren(ctx, children, events...)
		default:
			_, err = w.handle.Append(ctx, events...)
		}
		if isRefusal(err) { // the cluster has decided that nothing was written
			unsettled = false
		} else if errors.Is(err, client.ErrOutcomeUnknown) {
			unsettled = true
		}
		return err
	})
	// Nothing was written, and the deferred records are not at fault. They wait for the next append, or for the last one.
	if err != nil && !unsettled && (len(own) > 0 || !isRejected(err)) {
		w.deferred.putBack(deferred)
	}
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

// request makes a request that is not an append.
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
