package tail

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
)

// A tail is a live response that follows a run, with its own goroutine. A reader is the client that gets it.

// fanOut writes the new events of a run to all tails that wait for them, from one goroutine. So an event costs little more
// than one write for each reader. Otherwise each event would wake thousands of goroutines, and delay other requests.
//
// It never waits for a reader. For anything more than a write, it wakes the tail's own goroutine: to end the response, to
// continue with a slow reader, or to send a large event.
//
// So each connection has two possible writers, which take turns. receiver.pause gives the connection to the fan-out.
// receiver.C and receiver.resume give it back to the tail.
type fanOut struct {
	// buffer has the run's newest events, already in the form of the response.
	buffer *sharedBuffer

	mu        sync.Mutex
	receivers []*receiver // in no order
	watch     flow.Watch  // of the run, while there are receivers
	stop      func()      // ends the goroutine and waits for it
}

// receiver is a tail at the end of its run. It is the tail's [flow.Watch].
type receiver struct {
	of        *fanOut
	index     int // in fanOut.receivers
	watch     flow.Watch
	direct    *flow.Direct // writes to the reader's connection without waiting
	wake      chan struct{}
	heartbeat []byte // an HTTP chunk that keeps the idle connection open. Only server-sent events have one

	mu    sync.Mutex
	waits bool         // the fan-out may write to the reader
	from  event.Offset // the next event
	err   error        // of the fan-out's last write
}

// add makes a tail a receiver, and starts the goroutine for the first one. The fan-out writes nothing to the new receiver
// until it calls pause. Until then, it only wakes the tail after each change.
func (d *fanOut) add(t *tail, direct *flow.Direct) *receiver {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.receivers) == 0 {
		ctx, end := context.WithCancel(context.Background())
		ended := make(chan struct{})
		d.watch = t.api.Reader.Watch(t.sel.run)
		d.stop = func() { end(); <-ended }
		go func(watch flow.Watch) {
			defer close(ended)
			defer watch.Close()
			d.run(ctx, watch, t.api.Reader, t.Live)
		}(d.watch)
	}
	r := &receiver{of: d, index: len(d.receivers), watch: d.watch, direct: direct, wake: make(chan struct{}, 1), from: t.sel.from}
	if t.SSE {
		r.heartbeat = flow.AppendChunk(nil, []byte(t.Framing().Heartbeat()))
	}
	d.receivers = append(d.receivers, r)
	return r
}

// remove takes a receiver out of the list, and moves the last one into its position. It stops the goroutine if none is left.
func (d *fanOut) remove(r *receiver) {
	d.mu.Lock()
	last := len(d.receivers) - 1
	d.receivers[r.index] = d.receivers[last]
	d.receivers[r.index].index = r.index
	d.receivers[last] = nil
	d.receivers = d.receivers[:last]
	stop := d.stop
	d.mu.Unlock()
	if last == 0 {
		stop()
	}
}

// run delivers until ctx is done.
func (d *fanOut) run(ctx context.Context, watch flow.Watch, reader Reader, live *flow.Live) {
	beat := time.NewTimer(live.Heartbeat)
	defer beat.Stop()
	for {
		changed := watch.C()
		round := round{reader: reader, buffer: d.buffer, version: watch.Version()}
		// One pass gives each receiver at most one chunk of its HTTP response. Repeat until none of them has more to get.
		for more := true; more && ctx.Err() == nil; {
			more = false
			d.each(func(r *receiver) { more = round.deliver(ctx, r) || more })
		}
		if round.events > 0 {
			live.EventsTailed.Add(float64(round.events))
			beat.Reset(live.Heartbeat)
		}
		select {
		case <-changed:
		case <-beat.C:
			d.each(func(r *receiver) {
				if r.heartbeat != nil {
					r.write(r.heartbeat, r.from)
				}
			})
			beat.Reset(live.Heartbeat)
		case <-ctx.Done():
			return
		}
	}
}

// yieldEvery is the number of readers after which other goroutines can run. To write to so many takes less than a
// millisecond.
const yieldEvery = 64

// each calls f for each receiver to which the fan-out may write, under the receiver's lock. The other receivers are busy in
// their own goroutines. They are woken, because they may have read the run before the last change.
func (d *fanOut) each(f func(*receiver)) {
	d.mu.Lock()
	all := append([]*receiver(nil), d.receivers...)
	d.mu.Unlock()
	for i, r := range all {
		if i%yieldEvery == yieldEvery-1 {
			runtime.Gosched()
		}
		r.mu.Lock()
		if r.waits {
			f(r)
		} else {
			r.signal()
		}
		r.mu.Unlock()
	}
}

// round delivers what is new after one change. Nearly all receivers need the same text.
type round struct {
	reader  Reader
	buffer  *sharedBuffer
	version uint64  // the run's change counter when the round began. The text must be at least as new
	events  int     // that were delivered
	last    *update // the last update that had events. Receivers at the same offset reuse it
}

// update is what is new for a receiver at an offset.
type update struct {
	from, end event.Offset
	chunk     []byte
	more      bool // there are events after end
	needsTail bool // the tail must do the rest: it ends, or reads by itself
}

// deliver writes to a waiting receiver what is new for it. It returns true if there is more.
func (rd *round) deliver(ctx context.Context, r *receiver) (more bool) {
	next := rd.last
	if next == nil || next.from != r.from {
		next = rd.read(ctx, r.from)
	}
	if next.end > next.from {
		rd.last = next
		rd.events += int(next.end - next.from)
		r.write(next.chunk, next.end)
	}
	if next.needsTail {
		r.signal()
	}
	return next.more
}

func (rd *round) read(ctx context.Context, from event.Offset) *update {
	s, err := rd.buffer.upTo(ctx, rd.reader, rd.version, from)
	// The shared buffer cannot serve this offset, for example because the next event is large. The tail reads by itself.
	if s == nil || err != nil {
		return &update{from: from, end: from, needsTail: true} // the tail also finds the error
	}
	next := &update{from: from, end: s.end(), more: s.end() < s.tail}
	next.needsTail = s.ended && !next.more // the run has ended, so the tail must end the response
	if next.end > from {
		next.chunk = flow.AppendChunk(nil, s.after(from))
	}
	return next
}

// write writes a chunk to a waiting receiver, which then is at the offset end. The caller holds mu.
func (r *receiver) write(chunk []byte, end event.Offset) {
	r.from = end
	var all bool
	// If the socket does not take the whole chunk, the tail's goroutine sends the rest, because it may wait.
	if all, r.err = r.direct.Write(chunk); !all {
		r.waits = false
		r.signal()
	}
}

func (r *receiver) signal() {
	select {
	case r.wake <- struct{}{}:
	default: // a signal is already waiting
	}
}

// C returns the channel that wakes the tail. A tail calls it each time before it reads. So C also takes the connection back:
// the fan-out stops writing to it.
func (r *receiver) C() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waits = false
	return r.wake
}

// Version implements [flow.Watch].
func (r *receiver) Version() uint64 { return r.watch.Version() }

// resume lets the tail write again. It sends the rest of a chunk that the fan-out has written in part, and returns the
// offset of the reader's next event.
func (r *receiver) resume() (event.Offset, error) {
	if r.err != nil {
		return r.from, r.err
	}
	return r.from, r.direct.Finish()
}

// pause says that the tail has sent the events before the offset from. If waits is true, the tail now sleeps, and the fan-out
// may write to its connection.
func (r *receiver) pause(from event.Offset, waits bool) {
	if waits {
		r.direct.Begin()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.from, r.waits = from, waits
}

// Close ends the deliveries. If the reader has only a part of a chunk, its connection cannot be used any more.
func (r *receiver) Close() {
	r.C() // stops the fan-out's writes
	r.direct.Close()
	r.of.remove(r)
}

// Waiting counts the tails at the end of a run, and those of them to which a fan-out writes now.
func (api *API) Waiting(run event.RunID) (atEnd, receiving int) {
	api.buffers.mu.Lock()
	defer api.buffers.mu.Unlock()
	for key, buffer := range api.buffers.all {
		if key.run != run {
			continue
		}
		atEnd += int(buffer.tails.Load())
		buffer.fanOut.mu.Lock()
		for _, r := range buffer.fanOut.receivers {
			r.mu.Lock()
			if r.waits {
				receiving++
			}
			r.mu.Unlock()
		}
		buffer.fanOut.mu.Unlock()
	}
	return atEnd, receiving
}
