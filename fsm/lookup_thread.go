package fsm

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// threadLookup finds the data of threads: their heads, the places of their runs, and interrupts. Apply and all readers
// use it, under the lock that [layers] requires.
type threadLookup struct {
	*layers
}

// findThread returns a thread's head. If the thread never had a run, this is the zero head.
func (l *threadLookup) findThread(id event.ThreadID) (stored.ThreadHead, error) {
	if t, ok := l.memoryThread(id); ok {
		return t, nil
	}
	fp := stored.FingerprintOf(id)
	lacks, proof := l.names.Lacks(stored.ThreadHeadKey(fp))
	if lacks {
		return stored.ThreadHead{}, nil
	}
	var t stored.ThreadHead
	err := l.fetch(func(txn *badger.Txn) (err error) {
		t, err = stored.FindThreadHead(txn, fp, proof)
		return err
	}, func() { l.cache.threads.Add(id, t) })
	return t, err
}

// memoryThread is findThread for data in memory only.
func (l *threadLookup) memoryThread(id event.ThreadID) (t stored.ThreadHead, ok bool) {
	for _, o := range l.overlays() {
		if t := o.Threads[id]; t != nil {
			return t.ThreadHead, true
		}
	}
	return l.cache.threads.Get(id)
}

// findPlace returns what is at a place of the thread. The place must have been used.
func (l *threadLookup) findPlace(at stored.Place) (p stored.Placed, err error) {
	for _, o := range l.overlays() {
		if p, ok := o.Places[at]; ok {
			return p, nil
		}
	}
	if p, ok := l.cache.places.Get(at); ok {
		return p, nil
	}
	err = l.fetch(func(txn *badger.Txn) (err error) {
		p, err = stored.GetPlace(txn, at)
		return err
	}, func() { l.cache.places.Add(at, p) })
	return p, err
}

// interruptsOf returns all interrupts that a thread remembers, by the hash of their ids. It checks their number against
// the thread's count. Only the FSM goroutine can call it. A caller that changes the result must also change the
// overlay.
func (l *threadLookup) interruptsOf(t *stored.ThreadHead, id event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
	if all, ok := l.cache.interrupts.Get(id); ok {
		return all, nil
	}
	all, err := l.loadInterrupts(t, id)
	if err == nil {
		l.cache.interrupts.Add(id, all)
	}
	return all, err
}

// loadInterrupts is interruptsOf for any goroutine. The result belongs to the caller.
func (l *threadLookup) loadInterrupts(t *stored.ThreadHead, id event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
	all := make(map[stored.Fingerprint]*stored.Interrupt)
	if t.Interrupts > 0 {
		thread := stored.FingerprintOf(id)
		err := stored.ScanInterrupts(l.latest.Txn, thread, all)
		if err != nil {
			return nil, err
		}
		overlays := l.overlays()
		for n := len(overlays) - 1; n >= 0; n-- {
			overlays[n].InterruptsOf(thread, all)
		}
	}
	return all, stored.ProveInterrupts(t, all)
}
