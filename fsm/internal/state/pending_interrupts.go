package state

import (
	"maps"
	"strings"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// cachedPending is the most pending interrupts that are kept, at about 400 bytes each. With more, each list scans the store.
const cachedPending = 100_000

// Interrupts are the interrupts of any threads.
type Interrupts = map[stored.InterruptKey]*stored.Interrupt

// PendingInterrupts caches the interrupts in Badger that have no decision, so that a request for their list need not scan all
// interrupts. The first such request fills the cache from its scan, and each flush keeps it up to date. It has three states:
//
//   - Empty: byKey is nil.
//   - Filling: a scan runs, and byKey collects the changes of the flushes meanwhile. A nil value marks an interrupt that is no
//     longer pending.
//   - Full: byKey has all pending interrupts.
type PendingInterrupts struct {
	mu    sync.Mutex
	byKey Interrupts
	full  bool
}

// All returns the pending interrupts in the latest view of Badger, or nil if the caller must scan that view. If fill is set, the
// caller must then call [PendingInterrupts.Fill]. The caller must hold the state's lock.
func (p *PendingInterrupts) All() (all Interrupts, fill bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.full {
		return maps.Clone(p.byKey), false
	}
	if fill = p.byKey == nil; fill {
		p.byKey = make(Interrupts)
	}
	return nil, fill
}

// Fill takes the result of the scan.
func (p *PendingInterrupts) Fill(scanned Interrupts, err error) {
	var all Interrupts
	if err == nil && len(scanned) <= cachedPending {
		all = maps.Clone(scanned)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Flushes during the scan have put their changes into byKey. They are newer than the scan, so apply them on top of it.
	// If the scan has failed or found too many, the cache is left empty, and the next list tries again.
	meanwhile := p.byKey
	if p.byKey, p.full = all, all != nil; p.full {
		for key, i := range meanwhile {
			p.set(key, i)
		}
	}
}

// flushed updates the cache after a flush. o has the changes that the flush has written to Badger.
func (p *PendingInterrupts) flushed(o *stored.Overlay) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byKey == nil {
		return
	}
	for thread, changed := range o.Interrupts {
		for id, i := range changed {
			p.set(stored.InterruptKey{Thread: thread, ID: id}, i)
		}
	}
	if p.full && len(p.byKey) > cachedPending {
		p.byKey, p.full = nil, false
	}
}

func (p *PendingInterrupts) set(key stored.InterruptKey, i *stored.Interrupt) {
	switch {
	case i != nil && i.Status == event.InterruptPending:
		copied := *i
		copied.ID, copied.Call = strings.Clone(i.ID), strings.Clone(i.Call) // otherwise they keep their event in memory
		p.byKey[key] = &copied
	case p.full:
		delete(p.byKey, key)
	// A scan still runs, and can find the interrupt as pending. The nil value lets Fill remove it.
	default:
		p.byKey[key] = nil
	}
}
