package steps

import (
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// A start record says that an attempt of a step has begun. Most steps need not wait until it is stored, so this file
// buffers such records for the next append.

const (
	// startRecordDelay is the longest time that a start record waits for another append.
	startRecordDelay = 20 * time.Millisecond
	// maxUnsentBytes limits the start records that wait. A step whose record does not fit waits for its append.
	maxUnsentBytes = 16 << 10
)

// startRecordBuffer has the start records of steps that did not wait for them. They go first in the next append.
type startRecordBuffer struct {
	flush func() // makes an append

	mu     sync.Mutex
	events []event.Event
	bytes  int
	timer  *time.Timer
}

// add reports whether the record fits.
func (b *startRecordBuffer) add(e event.Event) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes+len(e.Raw) > maxUnsentBytes {
		return false
	}
	b.insert(len(b.events), e)
	return true
}

// putBack returns records that an append has taken and not stored.
func (b *startRecordBuffer) putBack(events []event.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.insert(0, events...)
}

// insert adds records, and starts the timer for the first one. The caller holds the mutex.
func (b *startRecordBuffer) insert(at int, events ...event.Event) {
	if len(b.events) == 0 && len(events) > 0 {
		b.timer = time.AfterFunc(startRecordDelay, b.flush)
	}
	b.events = slices.Insert(b.events, at, events...)
	for _, e := range events {
		b.bytes += len(e.Raw)
	}
}

func (b *startRecordBuffer) take() []event.Event {
	b.mu.Lock()
	defer b.mu.Unlock()
	events := b.events
	if len(events) > 0 {
		b.timer.Stop()
	}
	b.events, b.bytes = nil, 0
	return events
}

// start stores the start record of an attempt. An error means that the function must not be called.
//
// If nothing depends on the record, the step does not wait for it. A quick step then needs only one append.
func (t stepCall) start(begin record) error {
	x := t.outer.execution
	// If the lease was not confirmed recently, another host may have the run. The append then fails, so this host starts
	// nothing new.
	if t.needsStartRecord(begin) || !x.handle.LeaseConfirmed() {
		return t.store(begin)
	}
	if begin = x.withHost(begin); !x.writer.startRecords.add(begin.event()) {
		return t.store(begin)
	}
	x.journal.add(begin)
	return nil
}

// needsStartRecord reports whether the step must wait until its start record is stored. That is so in five cases:
//
//   - The step has NoRepeat. Without the record, a new host would run it again.
//   - The record marks the step as unordered. Without it, a new host could give its idempotency key to another step.
//   - The run resumes an interrupt. If it fails, the next run learns from these records which steps have begun.
//   - A crash test serves the run (x.probe).
//   - The step is the tool for a call that this run is not known to have made, such as an approved call of an earlier run.
func (t stepCall) needsStartRecord(begin record) bool {
	x := t.outer.execution
	return !t.mayRepeat || begin.Unordered || x.resumesInterrupt || x.probe != nil || t.callID != "" && !x.journal.hasMade(t.callID)
}

// withHost adds the name of the host to its first start record.
func (x *execution) withHost(r record) record {
	if r.Begin != "" && !x.hostNamed.Swap(true) {
		r.Host = x.handle.Run().Lease.Holder
	}
	return r
}
