package stored

import (
	"container/heap"

	"github.com/runlog/runlog/event"
)

// Timeouts has the runs with a [Head.Deadline] in a heap, so that the leader finds those that are due. A deadline is a timeout, or the
// expiry of a child's interrupt. The heap is derived from the runs' heads, and is only in memory.
type Timeouts struct {
	heap  deadlineHeap
	bySID map[StreamID]*deadline
}

type deadline struct {
	run   StreamID
	at    event.Time
	index int // in the heap
}

// update records a run's present deadline.
func (t *Timeouts) update(r *Run) {
	switch at, _ := r.Deadline(); {
	case at == 0:
		t.forget(r.SID)
	case t.bySID[r.SID] == nil:
		d := &deadline{run: r.SID, at: at}
		t.bySID[r.SID] = d
		heap.Push(&t.heap, d)
	default:
		d := t.bySID[r.SID]
		d.at = at
		heap.Fix(&t.heap, d.index)
	}
}

func (t *Timeouts) forget(run StreamID) {
	if d := t.bySID[run]; d != nil {
		delete(t.bySID, run)
		heap.Remove(&t.heap, d.index)
	}
}

// Due returns at most limit runs whose deadline has come, in no particular order. It changes nothing.
func (t *Timeouts) Due(now event.Time, limit int) (due []StreamID) {
	// Walk the heap from its root, breadth first. The children of i are 2i+1 and 2i+2, and are never due before i.
	for next := []int{0}; len(next) > 0 && len(due) < limit; next = next[1:] {
		if i := next[0]; i < len(t.heap) && t.heap[i].at <= now {
			due, next = append(due, t.heap[i].run), append(next, 2*i+1, 2*i+2)
		}
	}
	return due
}

// deadlineHeap implements heap.Interface. The earliest deadline comes first.
type deadlineHeap []*deadline

func (h deadlineHeap) Len() int           { return len(h) }
func (h deadlineHeap) Less(i, j int) bool { return h[i].at < h[j].at }

func (h deadlineHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

// Push implements heap.Interface.
func (h *deadlineHeap) Push(x any) {
	d := x.(*deadline)
	d.index, *h = len(*h), append(*h, d)
}

// Pop implements heap.Interface.
func (h *deadlineHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return d
}
