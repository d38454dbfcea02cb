package flow

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// Budget limits the memory that requests of one kind use together until their readers have taken the data. Use
// Take where a slow reader would delay the others, because Take never waits.
type Budget struct {
	size int64
	left *semaphore.Weighted
	used atomic.Int64
}

// NewBudget returns a budget of size bytes.
func NewBudget(size int64) *Budget { return &Budget{size: size, left: semaphore.NewWeighted(size)} }

// Bytes returns how many bytes are in use.
func (b *Budget) Bytes() int64 { return b.used.Load() }

// Take reserves n bytes until free is called. It returns false if too much is in use already. A request for
// more than the whole budget succeeds if nobody else uses the budget.
func (b *Budget) Take(n int) (free func(), ok bool) {
	weight := min(int64(n), b.size)
	if !b.left.TryAcquire(weight) {
		return nil, false
	}
	return b.use(weight), true
}

// Await is like Take, but waits until there is room. If ctx ends first, it returns the reason.
func (b *Budget) Await(ctx context.Context, n int) (free func(), err error) {
	weight := min(int64(n), b.size)
	if b.left.Acquire(ctx, weight) != nil {
		return nil, context.Cause(ctx)
	}
	return b.use(weight), nil
}

func (b *Budget) use(weight int64) (free func()) {
	b.used.Add(weight)
	return func() {
		b.used.Add(-weight)
		b.left.Release(weight)
	}
}
