package steps

import (
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

const (
	// maxDeferral is the longest time that a record waits for another append.
	maxDeferral = 20 * time.Millisecond
	// maxUnsentBytes limits the records that wait. A step whose record does not fit waits for its append.
	maxUnsentBytes = 16 << 10
)

// deferredRecords are those for which no step has waited: start records, and those of model calls. They go first in the next append.
type deferredRecords struct {
	flush func() // makes an append

	mu     sync.Mutex
	events []event.Event
	bytes  int
	timer  *time.Timer
}

// add reports whether the record fits.
func (b *deferredRecords) add(e event.Event) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes+len(e.Raw) > maxUnsentBytes {
		return false
	}
	b.insert(len(b.events), e)
	return true
}

// insertLast adds a record, even if it does not fit.
func (b *deferredRecords) insertLast(e event.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.insert(len(b.events), e)
}

// putBack returns records that an append has taken and not stored.
func (b *deferredRecords) putBack(events []event.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.insert(0, events...)
}

// insert adds records, and starts the timer for the first one. The caller holds the mutex.
func (b *deferredRecords) insert(at int, events ...event.Event) {
	if len(b.events) == 0 && len(events) > 0 {
		b.timer = time.AfterFunc(maxDeferral, b.flush)
	}
	b.events = slices.Insert(b.events, at, events...)
	for _, e := range events {
		b.bytes += len(e.Raw)
	}
}

func (b *deferredRecords) take() []event.Event {
	b.mu.Lock()
	defer b.mu.Unlock()
	events := b.events
	if len(events) > 0 {
		b.timer.Stop()
	}
	b.events, b.bytes = nil, 0
	return events
}
