package eventfile

import (
	"context"
	"io"
	"sync"
)

// Limits of a batch. They keep requests below 1 MiB, which is the limit of many reverse proxies. A larger event
// is sent alone.
const (
	enoughBytes = 512 << 10 // a batch of this size is complete
	mostBytes   = 1<<20 - 2 // includes the commas between events, but not the brackets around them
	aheadBytes  = 2 << 20   // the reading pauses while the queue has this many bytes
	aheadEvents = 2000      // or this many events
)

// Ahead reads events in the background while the caller sends earlier ones. Events that arrive during one
// request form the next batch. Its memory is limited to about 2 MiB plus the largest event.
type Ahead struct {
	mu      sync.Mutex
	changed sync.Cond
	queue   []Entry
	bytes   int
	err     error // returned after the events in queue
	stopped bool
	done    sync.WaitGroup
}

// ReadAhead starts reading r in a goroutine. The goroutine ends at the end of the input. After [Ahead.Stop] it
// ends as soon as the current Read returns.
func ReadAhead(r io.Reader) *Ahead {
	a := &Ahead{}
	a.changed.L = &a.mu
	a.done.Go(func() {
		for in := NewReader(r); ; {
			if e, err := in.Next(); !a.put(e, err) {
				return
			}
		}
	})
	return a
}

// put waits for space in the queue, then adds an event or the error that ended the input. It returns false if
// reading should stop.
func (a *Ahead) put(e Entry, err error) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for !a.stopped && (a.bytes >= aheadBytes || len(a.queue) >= aheadEvents) {
		a.changed.Wait()
	}
	if a.err = err; err == nil {
		a.queue = append(a.queue, e)
		a.bytes += len(e.Raw)
	}
	a.changed.Broadcast()
	return err == nil && !a.stopped
}

// Next waits for at least one event and returns up to limit events. If full is true, it waits until the batch
// cannot grow any more. The batches then depend only on the input and on limit, not on timing. At the end of
// the input, or at an error, Next returns the last events together with that error.
func (a *Ahead) Next(ctx context.Context, limit int, full bool) ([]Entry, error) {
	// A sync.Cond knows no context, so wake the loop below when ctx ends.
	defer context.AfterFunc(ctx, func() {
		a.mu.Lock()
		a.changed.Broadcast()
		a.mu.Unlock()
	})()
	a.mu.Lock()
	defer a.mu.Unlock()
	for {
		n, size, closed := a.batch(limit)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case closed, n > 0 && !full, a.err != nil:
			// The batch is complete, or the caller takes a partial one, or the input has ended. Its error comes with the last batch.
			batch := a.queue[:n:n]
			a.queue, a.bytes = a.queue[n:], a.bytes-size
			a.changed.Broadcast()
			if len(a.queue) > 0 {
				return batch, nil
			}
			return batch, a.err
		}
		a.changed.Wait()
	}
}

// batch measures the next batch. closed means that later events cannot belong to it.
func (a *Ahead) batch(limit int) (n, size int, closed bool) {
	for _, e := range a.queue {
		// The first event always fits. In the size of a request, n is the number of commas between the events.
		if n == limit || n > 0 && (size >= enoughBytes || size+n+len(e.Raw) > mostBytes) {
			return n, size, true
		}
		n, size = n+1, size+len(e.Raw)
	}
	return n, size, n == limit || size >= enoughBytes
}

// Stop ends the reading. A Read that is already waiting is not interrupted.
func (a *Ahead) Stop() {
	a.mu.Lock()
	a.stopped = true
	a.changed.Broadcast()
	a.mu.Unlock()
}

// Wait waits until the reading goroutine has ended.
func (a *Ahead) Wait() { a.done.Wait() }
