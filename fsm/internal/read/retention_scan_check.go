package read

import (
	"bytes"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The index of ended runs shows only that a run is old enough to be purged. This file checks whether anything still keeps it.
// It adds the verdicts to p.due, and the keys of outdated entries to p.stale. After the scan, the flusher removes those keys.

// entryOutcome is the result for one entry of the index.
type entryOutcome int

const (
	entryGone  entryOutcome = iota // its run was deleted, or has another key in the index
	entryStays                     // its run is kept for now, or cannot be read
	entryDue
)

// checkEntry checks an entry's run as Apply will do, and reads the same data. So unreadable data is found before the verdict
// is in the log, where it would stop every node. newer is how many retained runs have ended after this one.
func (p *purgeScan) checkEntry(key []byte, id event.RunID, newer uint64) (entryOutcome, error) {
	s := p.state
	var r stored.Run
	err := s.Lookup(func() error {
		found, err := s.FindRun(id)
		if err == nil {
			r = *found
		}
		return err
	})
	switch {
	case errors.Is(err, event.ErrRunDeleted):
		return entryGone, nil
	case errors.Is(err, event.ErrRunNotFound): // it is forgotten
		p.stale = append(p.stale, slices.Clone(key))
		return entryGone, nil
	case err != nil:
		return entryStays, err
	// The run's retention time has changed, or a new run has its id. So the entry is outdated.
	case !bytes.Equal(stored.EndedKey(&r), key):
		p.stale = append(p.stale, slices.Clone(key))
		return entryGone, nil
	}
	// A pending interrupt can keep the run. Read the interrupts first, and give them to RetentionExpired through its callback.
	interrupts := make(map[event.ThreadID]interruptsByID)
	for _, thread := range state.ThreadsOf(&r) {
		if interrupts[thread], err = p.interruptsOf(thread); err != nil {
			return entryStays, err
		}
	}
	over := false
	err = s.Lookup(func() (err error) {
		over, err = s.RetentionExpired(&r, p.now, newer, func(_ *stored.ThreadHead, id event.ThreadID) (interruptsByID, error) {
			return interrupts[id], nil
		})
		return err
	})
	if err != nil || !over {
		return entryStays, err
	}
	p.due = append(p.due, command.PurgeRun{Run: id, Newer: newer})
	return entryDue, nil
}

// interruptsByID has the interrupts of a thread by the hash of their ids.
type interruptsByID = map[stored.Fingerprint]*stored.Interrupt

// searchedInterrupts is the number of threads whose interrupts one scan caches.
const searchedInterrupts = 64

// interruptsOf returns a thread's interrupts. They are read only once, because a thread can have many runs. If an
// interrupt is resumed in the meantime, Apply notices it.
func (p *purgeScan) interruptsOf(id event.ThreadID) (interruptsByID, error) {
	if all, ok := p.interrupts.Get(id); ok {
		return all, nil
	}
	var head stored.ThreadHead
	err := p.state.Lookup(func() (err error) { head, err = p.state.FindThread(id); return err })
	if err != nil || head.Interrupts == 0 {
		return nil, err
	}
	t, err := NewThreadSnapshot(p.state, id)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	all, err := t.AllInterrupts()
	if err == nil {
		p.interrupts.Add(id, all)
	}
	return all, err
}
