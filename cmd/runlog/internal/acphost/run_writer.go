package acphost

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

const (
	// maxWaiting and maxWaitingBytes limit the events that wait to be written. If there are more, the agent
	// must wait.
	maxWaiting      = 4 * event.MaxBatchEvents
	maxWaitingBytes = 8 << 20
	// linger is how long the first event waits for others, so that a short reply and its end are one append.
	linger = 2 * time.Millisecond
	// retryPause is the time between two attempts to write to a cluster that does not respond.
	retryPause = 200 * time.Millisecond
)

// runWriter writes a run's events in order. All waiting events go into one append. It continues to try as long
// as the run may still belong to this host, no matter how long the cluster needs to return.
type runWriter struct {
	c    *client.Client
	log  *slog.Logger
	ctx  context.Context // it ends with the host, or when nothing more must be written
	quit context.CancelFunc

	run      event.Run
	producer event.Producer
	appender client.Appender
	done     sync.WaitGroup

	mu          sync.Mutex
	changed     sync.Cond // signals a change of any field below
	queue       []event.Event
	bytes       int
	added       uint64 // number of events since the start
	written     uint64
	flushTarget uint64 // somebody waits until this many events are written
	ended       bool   // no more events will be added
	failed      error  // no more events can be written
}

func newRunWriter(ctx context.Context, c *client.Client, run event.Run, log *slog.Logger) *runWriter {
	r := &runWriter{c: c, log: log, run: run}
	r.ctx, r.quit = context.WithCancel(ctx)
	r.producer = event.Producer{ID: event.ProducerID(run.Lease.Holder), Epoch: uint64(run.Epoch)}
	r.changed.L = &r.mu
	r.done.Go(r.write)
	return r
}

// add adds events to the end of the run. It waits while too many events are not written yet.
func (r *runWriter) add(events ...event.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.failed == nil && len(r.queue) > 0 && (len(r.queue) >= maxWaiting || r.bytes >= maxWaitingBytes) {
		r.changed.Wait()
	}
	if r.failed != nil || r.ended || len(events) == 0 {
		return
	}
	for _, e := range events {
		e = translation.Fit(e, translation.MaxEvent) // shortens an event that is too large for the log
		r.queue = append(r.queue, e)
		r.bytes += len(e.Raw)
	}
	r.added += uint64(len(events))
	r.changed.Broadcast()
}

// flush waits until all events that were added before are in the log. If that is not possible, it returns the
// reason.
func (r *runWriter) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	upTo := r.added
	r.flushTarget = upTo
	r.changed.Broadcast()
	for r.written < upTo && r.failed == nil {
		r.changed.Wait()
	}
	return r.failed
}

// end writes the events that were added. After that, nothing more is written.
func (r *runWriter) end() error {
	err := r.flush()
	r.mu.Lock()
	r.ended = true
	r.changed.Broadcast()
	r.mu.Unlock()
	r.done.Wait()
	r.quit()
	return err
}

// stop drops the events that are not written yet.
func (r *runWriter) stop(why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed == nil {
		r.failed = why
	}
	r.quit()
	r.changed.Broadcast()
}

func (r *runWriter) write() {
	for {
		batch := r.next()
		if batch == nil {
			return
		}
		err := r.append(batch)
		r.mu.Lock()
		if err == nil {
			r.written += uint64(len(batch))
		} else if r.failed == nil {
			r.failed = err
		}
		r.changed.Broadcast()
		r.mu.Unlock()
	}
}

// next waits for events and returns as many as fit into one append. It returns nil at the end.
func (r *runWriter) next() []event.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.queue) == 0 && !r.ended && r.failed == nil {
		r.changed.Wait()
	}
	lingered := r.startLinger()
	for r.mayLinger() && !lingered.Load() {
		r.changed.Wait()
	}
	if r.failed != nil || len(r.queue) == 0 {
		return nil
	}
	return r.takeBatch()
}

// mayLinger reports whether the waiting events may wait for more. The caller holds r.mu.
func (r *runWriter) mayLinger() bool {
	isFull, isAwaited := len(r.queue) >= event.MaxBatchEvents, r.flushTarget > r.written
	return !isFull && !isAwaited && !r.ended && r.failed == nil
}

// takeBatch removes as many events from the queue as fit into one append, and at least one. The caller holds r.mu.
func (r *runWriter) takeBatch() []event.Event {
	// size counts the JSON array: its two brackets, and a comma for each event. A batch of several events stays 1 KiB below the
	// limit.
	n, size := 0, 2
	for n < min(len(r.queue), event.MaxBatchEvents) && (n == 0 || size+len(r.queue[n].Raw) < event.MaxBatchBytes-1024) {
		size += len(r.queue[n].Raw) + 1
		n++
	}
	batch := r.queue[:n:n]
	r.queue = r.queue[n:]
	r.bytes -= size - 2 - n // r.bytes counts only the events, without brackets and commas
	return batch
}

// startLinger returns a value that becomes true when the first event has waited long enough.
func (r *runWriter) startLinger() *atomic.Bool {
	lingered := &atomic.Bool{}
	time.AfterFunc(linger, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		lingered.Store(true)
		r.changed.Broadcast()
	})
	return lingered
}

// skipFirstSeq records that the append with the producer's sequence number 0 was made without this writer, together with the
// creation of the run.
func (r *runWriter) skipFirstSeq() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.producer.Seq = 1
}

// append writes a batch and repeats that until it succeeds or cannot succeed. The producer's sequence number
// makes this safe.
func (r *runWriter) append(batch []event.Event) error {
	for {
		// If a proxy rejects the batch, the appender can use up a sequence number. It then raises r.producer.Seq itself.
		_, err := r.appender.Append(r.ctx, r.c, event.Batch{Run: r.run.RunID, Epoch: &r.run.Epoch, Producer: &r.producer, Events: batch})
		var invalid *event.InvalidEvent
		var refusal event.Refusal
		switch {
		case err == nil:
			r.producer.Seq++
			return nil
		case errors.As(err, &invalid) && invalid.Index < len(batch):
			// One event breaks the rules of the log. Replace it with a form that is always valid, and try again at once.
			r.log.Warn("the run rejected an event of the agent, which is stored in another form", "run", r.run.RunID, "reason", invalid.Reason)
			batch = slices.Clone(batch)
			batch[invalid.Index] = translation.Remark(batch[invalid.Index], invalid.Reason)
			continue
		case errors.Is(err, event.ErrTooLarge): // a proxy has a limit or a firewall
			return r.appendRejected(batch, err)
		case errors.As(err, &refusal):
			// The cluster has decided against the write, for example because another host has the run.
			return err
		}
		// The cluster is not available, or the outcome is unknown.
		select {
		case <-time.After(retryPause):
		case <-r.ctx.Done():
			return context.Cause(r.ctx)
		}
	}
}

// appendRejected writes a batch that was rejected as too large. It writes the two halves separately, which can halve them again.
// An event is shortened only if it is rejected alone.
func (r *runWriter) appendRejected(batch []event.Event, why error) error {
	if half := len(batch) / 2; half > 0 {
		if err := r.append(batch[:half]); err != nil {
			return err
		}
		return r.append(batch[half:])
	}
	smaller, ok := translation.Reduce(batch[0])
	if !ok {
		r.log.Error("the run cannot be written", "run", r.run.RunID, "error", why)
		return why
	}
	r.log.Warn("an event of the agent was rejected, and is cut", "run", r.run.RunID, "bytes", len(batch[0].Raw), "error", why)
	return r.append([]event.Event{smaller})
}
