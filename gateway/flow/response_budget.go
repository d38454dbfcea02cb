package flow

import (
	"context"
	"slices"
	"sync"
)

// ResponseBudget limits the memory of responses that are computed from events, such as transcripts. A request has a share of
// it from before the computation until its client has received the response.
//
// Unlike a [Budget], it lets a request change its share. One share at a time may exceed the budget: it is "outside". The
// request that has waited longest gets this right. So a run of any size can be read, and requests that all need more never
// deadlock.
type ResponseBudget struct {
	size int64

	mu      sync.Mutex
	used    int64     // without outside
	outside *share    // can be nil
	waiting []*demand // the oldest first. [Folds] limits how many requests get here
}

// share is the memory of one request.
type share struct {
	bytes  int64
	remote bool // the request can wait for the archive, and so can keep its bytes for long
}

// demand is a request that waits for a larger share.
type demand struct {
	of      *share
	want    share
	granted chan struct{}
}

// NewResponseBudget returns a budget of size bytes for responses.
func NewResponseBudget(size int64) *ResponseBudget { return &ResponseBudget{size: size} }

// Bytes returns how many bytes are reserved.
func (b *ResponseBudget) Bytes() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outside != nil {
		return b.used + b.outside.bytes
	}
	return b.used
}

// ceiling returns how full a share may make the budget. So large responses leave room for small ones, and a slow bucket leaves room
// for the runs on this node.
func (b *ResponseBudget) ceiling(s share) int64 {
	switch {
	case s.remote:
		return b.size / 2
	case s.bytes > smallResponseBytes:
		return b.size / 4 * 3
	}
	return b.size
}

// try changes a share if that needs no wait. It always succeeds for a smaller one.
func (b *ResponseBudget) try(s *share, want share) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.admit() // a share that shrinks makes room for waiting requests
	return b.change(s, want)
}

// await makes a share larger. If ctx ends first, it returns the reason.
func (b *ResponseBudget) await(ctx context.Context, s *share, want share) error {
	d := &demand{s, want, make(chan struct{})}
	b.mu.Lock()
	b.waiting = append(b.waiting, d)
	b.admit()
	b.mu.Unlock()
	select {
	case <-d.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = slices.DeleteFunc(b.waiting, func(other *demand) bool { return other == d })
	return context.Cause(ctx)
}

// change sets the share s to want if that is possible now, and reports whether it did. The caller holds the lock.
func (b *ResponseBudget) change(s *share, want share) bool {
	switch more := want.bytes - s.bytes; {
	// The share that is outside the budget can have any size.
	case s == b.outside:
	// The share shrinks, or its growth fits below its ceiling.
	case more <= 0 || b.used+more <= b.ceiling(want):
		b.used += more
	// The request reads the archive, has no memory yet, and will fit when others have finished. So it waits. If it went
	// outside, a slow bucket would keep that right from the requests that need it.
	case want.remote && s.bytes == 0 && want.bytes <= b.ceiling(want):
		return false
	// The share does not fit, but no other one is outside. So it goes outside, and no longer counts in used.
	case b.outside == nil:
		b.used, b.outside = b.used-s.bytes, s
	default:
		return false
	}
	*s = want
	return true
}

// admit moves the outside share into the budget if it fits now. Then it grants the waiting demands that fit, oldest first.
func (b *ResponseBudget) admit() {
	if s := b.outside; s != nil && b.used+s.bytes <= b.ceiling(*s) {
		b.used, b.outside = b.used+s.bytes, nil
	}
	b.waiting = slices.DeleteFunc(b.waiting, func(d *demand) bool {
		granted := b.change(d.of, d.want)
		if granted {
			close(d.granted)
		}
		return granted
	})
}
