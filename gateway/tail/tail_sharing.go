package tail

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
)

// Say 200 tails wait at the end of a run, and one event arrives. They need not all read and encode it: they take its text from a
// [sharedBuffer]. They need not even wake up: the buffer's [fanOut] writes it to all their connections. This file has the part
// that a tail plays in both.

// joinBuffer lets a tail that has reached the end of the run share the next events with the other tails there.
func (t *tail) joinBuffer() {
	// A tail with converted events or with a limit sends other bytes than the rest, so it cannot share them.
	if t.buffer == nil && t.converter == nil && t.sel.limit == 0 {
		t.buffer = t.api.buffers.join(t.sel.run, &t.frame)
	}
}

func (t *tail) leaveBuffer() {
	if t.buffer != nil {
		t.api.buffers.leave(t.buffer)
	}
}

// sharesBuffer reports whether other tails use the same buffer.
func (t *tail) sharesBuffer() bool { return t.buffer != nil && t.buffer.shared() }

// sendShared writes the events at the cursor from the shared buffer. done is false if the tail must read them by itself, for
// example because it is behind the others.
func (t *tail) sendShared(ctx context.Context) (page event.Page, done bool, err error) {
	encoded, err := t.buffer.upTo(ctx, t.api.Reader, t.Watch.Version(), t.sel.from)
	if encoded == nil {
		return page, err != nil, err
	}
	page = event.Page{Tail: encoded.tail, Ended: encoded.ended}
	n := encoded.end() - t.sel.from
	if n == 0 {
		return page, true, nil
	}
	if err := t.Send(encoded.after(t.sel.from)); err != nil {
		return page, true, err
	}
	t.advance(int(n))
	return page, true, nil
}

// continueInFanOut lets the fan-out write to the reader's connection for the rest of the response. The fan-out wakes the tail only
// for what it cannot do, such as a large event or a slow reader. The two take turns, and pass the cursor to each other.
func (t *tail) continueInFanOut(ctx context.Context, connection *flow.Direct) error {
	r := t.buffer.fanOut.add(t, connection)
	defer r.Close()
	// From here on, the fan-out wakes this tail, and the changes of the run do not.
	t.Watch.Close()
	t.Watch = r
	f := flow.Follower{Live: t.Live, Watch: r}
	return f.Follow(ctx, func() (flow.Next, error) {
		var err error
		if t.sel.from, err = r.resume(); err != nil { // the tail's turn begins
			return flow.End, err
		}
		next, err := t.step(ctx)
		r.pause(t.sel.from, next == flow.Wait) // at the end of the run, the fan-out's turn begins
		return next, err
	})
}
