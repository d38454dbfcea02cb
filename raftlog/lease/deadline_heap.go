package lease

import "container/heap"

// deadlineHeap has the leases that will get a verdict, such as "expired", with the earliest key first. An item's key is a time
// that is never later than its next deadline. A renewal only makes a deadline later, so it does not change the heap.
// [Lessor.Due] checks the real deadline when the key is reached. So a renewal costs only a map lookup, however many leases there
// are.
type deadlineHeap []*leaseItem

func (q deadlineHeap) Len() int           { return len(q) }
func (q deadlineHeap) Less(i, j int) bool { return q[i].key < q[j].key }

func (q deadlineHeap) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

// Push implements heap.Interface.
func (q *deadlineHeap) Push(x any) {
	it := x.(*leaseItem)
	it.index = len(*q)
	*q = append(*q, it)
}

// Pop implements heap.Interface.
func (q *deadlineHeap) Pop() any {
	old := *q
	it := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	it.index = -1
	return it
}

// schedule updates the heap after the deadlines of an item have changed.
func (l *Lessor) schedule(it *leaseItem) {
	_, at, ok := it.nextVerdict()
	at = max(at, it.notBefore) // notBefore is the earliest time of the item's next verdict
	switch {
	case !ok:
		l.unschedule(it)
	case it.index < 0:
		it.key = at
		heap.Push(l.heapOf(it), it)
	case at < it.key:
		it.key = at
		heap.Fix(l.heapOf(it), it.index)
	}
}

func (l *Lessor) unschedule(it *leaseItem) {
	if it.index >= 0 {
		heap.Remove(l.heapOf(it), it.index)
	}
}

// heapOf returns the heap of an item. A run that waits for a time, a message or a child has its deadline on the log's clock, and
// not on the Lessor's. So these runs have a heap of their own.
func (l *Lessor) heapOf(it *leaseItem) *deadlineHeap {
	if it.sleeps() {
		return &l.sleepers
	}
	return &l.deadlines
}
