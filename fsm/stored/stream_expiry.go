package stored

import (
	"container/heap"

	"github.com/runlog/runlog/event"
)

// Expiries contains the plain streams (Durable Streams that are not runs) that expire, sorted by the earliest time at which
// they can do so. A TTL counts from a stream's last use (Touched), in the cluster's uptime. A fixed end counts in the log's
// time. So there are two heaps.
//
// Using a stream does not change its entry. When the entry is due and the stream was used meanwhile, it gets a later time. So using
// a stream costs nothing here.
type Expiries struct {
	ByUptime, ByTime ExpiryHeap
}

// Expiry is a stream that ends by itself, and when to check it.
type Expiry struct {
	At   int64 // on the heap's clock
	SID  StreamID
	Name event.StreamName
}

// RetryMs is after how long an overdue stream is checked again, in case the command that deletes it was lost.
const RetryMs = 1000

// Add adds a stream that ends by itself.
func (x *Expiries) Add(s *Stream) {
	if s.TtlSeconds != nil {
		heap.Push(&x.ByUptime, Expiry{s.Touched + s.ttlMs(), s.SID, s.Name})
	}
	if s.ExpiresAt != nil {
		heap.Push(&x.ByTime, Expiry{int64(*s.ExpiresAt), s.SID, s.Name})
	}
}

// ExpiryHeap is a [heap.Interface], the earliest first.
type ExpiryHeap []Expiry

// Take removes and returns up to limit expiries that are due at now, on the heap's clock.
func (h *ExpiryHeap) Take(now int64, limit int) (due []Expiry) {
	for len(*h) > 0 && (*h)[0].At <= now && len(due) < limit {
		due = append(due, heap.Pop(h).(Expiry))
	}
	return due
}

// Len implements [heap.Interface].
func (h ExpiryHeap) Len() int { return len(h) }

// Less implements [heap.Interface].
func (h ExpiryHeap) Less(i, j int) bool { return h[i].At < h[j].At }

// Swap implements [heap.Interface].
func (h ExpiryHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements [heap.Interface].
func (h *ExpiryHeap) Push(x any) { *h = append(*h, x.(Expiry)) }

// Pop implements [heap.Interface].
func (h *ExpiryHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}
