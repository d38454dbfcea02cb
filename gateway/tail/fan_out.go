package tail

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
)

// deliverer writes the new events of a run to all tails that wait for them. So an event costs little more than one write
// for each reader, and thousands of readers do not make thousands of goroutines ready to run, behind which other requests
// would have to wait.
//
// It never waits for a reader. A tail does itself whatever is more than a write: it ends, it continues with a slow reader,
// and it sends a large event.
type deliverer struct {
	newest *newest

	mu        sync.Mutex
	receivers []*receiver // in no order
	watch     flow.Watch  // of the run, while there are receivers
	stop      func()      // ends the goroutine and waits for it
}

// receiver is a tail at the end of its run. It is the tail's [flow.Watch].
type receiver struct {
	of     *deliverer
	place  int // in deliverer.receivers
	watch  flow.Watch
	direct *flow.Direct
	wake   chan struct{}

	mu    sync.Mutex
	waits bool         // the deliverer may write to the reader
	from  event.Offset // the next event
	err   error        // of the deliverer's last write
}

// add makes a tail a receiver. Until it pauses, it is only woken.
func (d *deliverer) add(t *tail, direct *flow.Direct) *receiver {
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
	r := &receiver{of: d, place: len(d.receivers), watch: d.watch, direct: direct, wake: make(chan struct{}, 1), from: t.sel.from}
	d.receivers = append(d.receivers, r)
	return r
}

func (d *deliverer) remove(r *receiver) {
	d.mu.Lock()
	last := len(d.receivers) - 1
	d.receivers[r.place] = d.receivers[last]
	d.receivers[r.place].place = r.place
	d.receivers[last] = nil
	d.receivers = d.receivers[:last]
	stop := d.stop
	d.mu.Unlock()
	if last == 0 {
		stop()
	}
}

// run delivers until ctx is done.
func (d *deliverer) run(ctx context.Context, watch flow.Watch, reader Reader, live *flow.Live) {
	var idle []byte
	if text := d.newest.frame.idle; text != "" {
		idle = flow.AppendChunk(nil, []byte(text))
	}
	beat := time.NewTimer(live.Heartbeat)
	defer beat.Stop()
	for {
		changed := watch.C()
		round := round{reader: reader, newest: d.newest, version: watch.Version()}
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
			if idle != nil {
				d.each(func(r *receiver) { r.write(idle, r.from) })
			}
			beat.Reset(live.Heartbeat)
		case <-ctx.Done():
			return
		}
	}
}

// yieldEvery is the number of readers after which other goroutines can run. To write to so many takes less than a
// millisecond.
const yieldEvery = 64

// each calls f for each waiting receiver, and wakes the others, because they may have read before the last change.
func (d *deliverer) each(f func(*receiver)) {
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
	newest  *newest
	version uint64 // of the run's watches, after the change
	events  int    // that were delivered
	last    *news  // the last with text
}

// news is what is new for a receiver at an offset.
type news struct {
	from, end event.Offset
	chunk     []byte
	more      bool // there are events after end
	own       bool // the tail must do the rest: it ends, or reads by itself
}

// deliver writes to a waiting receiver what is new for it. It returns true if there is more.
func (d *round) deliver(ctx context.Context, r *receiver) (more bool) {
	n := d.last
	if n == nil || n.from != r.from {
		n = d.read(ctx, r.from)
	}
	if n.end > n.from {
		d.last = n
		d.events += int(n.end - n.from)
		r.write(n.chunk, n.end)
	}
	if n.own {
		r.signal()
	}
	return n.more
}

func (d *round) read(ctx context.Context, from event.Offset) *news {
	s, err := d.newest.upTo(ctx, d.reader, d.version, from)
	if s == nil || err != nil {
		return &news{from: from, end: from, own: true} // the tail also finds the error
	}
	n := &news{from: from, end: s.end(), more: s.end() < s.tail}
	n.own = s.ended && !n.more
	if n.end > from {
		n.chunk = flow.AppendChunk(nil, s.after(from))
	}
	return n
}

// write writes a chunk to a waiting receiver, which then is at the offset end. The caller holds mu.
func (r *receiver) write(chunk []byte, end event.Offset) {
	r.from = end
	var all bool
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

// C returns the channel that wakes the tail. A tail calls it before it reads, so the deliverer stops writing.
func (r *receiver) C() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waits = false
	return r.wake
}

// Version implements [flow.Watch].
func (r *receiver) Version() uint64 { return r.watch.Version() }

// resume returns the offset of the reader's next event, after what the deliverer has sent.
func (r *receiver) resume() (event.Offset, error) {
	if r.err != nil {
		return r.from, r.err
	}
	return r.from, r.direct.Finish()
}

// pause says that the tail has sent the events before an offset, and whether it now waits for the next one.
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
	r.C()
	r.direct.Close()
	r.of.remove(r)
}

// Waiting counts the tails at the end of a run, and those of them to which a deliverer writes now.
func (api *API) Waiting(run event.RunID) (atEnd, receiving int) {
	api.newest.mu.Lock()
	defer api.newest.mu.Unlock()
	for key, n := range api.newest.all {
		if key.run != run {
			continue
		}
		atEnd += int(n.tails.Load())
		n.deliverer.mu.Lock()
		for _, r := range n.deliverer.receivers {
			r.mu.Lock()
			if r.waits {
				receiving++
			}
			r.mu.Unlock()
		}
		n.deliverer.mu.Unlock()
	}
	return atEnd, receiving
}
