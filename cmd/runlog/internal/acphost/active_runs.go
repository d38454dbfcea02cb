package acphost

import (
	"context"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// activeRuns are the runs that this process works on or is about to acquire. The set keeps the process from acquiring
// a run twice, for example when a client sends a message again, or when the search for abandoned runs finds the run.
type activeRuns struct {
	mu   sync.Mutex
	runs map[event.RunID]*activeRun
}

// activeRun is the entry of one run. It exists from before the acquisition until the work on the run ends.
type activeRun struct {
	id    event.RunID
	ready chan struct{} // closed when it is known whether the run was acquired
	err   error         // why the run was not acquired; read it after ready

	// activeRuns.mu guards these fields. run is nil until the run is acquired. A cancel that comes earlier is remembered, and
	// setAcquired applies it.
	run             *heldRun
	cancelRequested bool // somebody has asked to cancel the run
}

// wait returns why the run was not acquired, as soon as that is known, or why ctx has ended.
func (entry *activeRun) wait(ctx context.Context) error {
	select {
	case <-entry.ready:
		return entry.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// reserve adds an entry for a run. If the run has one already, it returns that entry and false.
func (a *activeRuns) reserve(id event.RunID) (*activeRun, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if entry := a.runs[id]; entry != nil {
		return entry, false
	}
	entry := &activeRun{id: id, ready: make(chan struct{})}
	if a.runs == nil {
		a.runs = map[event.RunID]*activeRun{}
	}
	a.runs[id] = entry
	return entry, true
}

// setAcquired records that the run was acquired.
func (a *activeRuns) setAcquired(entry *activeRun, run *heldRun) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if entry.run = run; entry.cancelRequested {
		run.stop(client.ErrCancelRequested)
	}
	close(entry.ready)
}

// remove removes an entry. err is the reason if the run could not be acquired. A second call does nothing, even if the
// run has a new entry by then.
func (a *activeRuns) remove(entry *activeRun, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.runs[entry.id] != entry {
		return
	}
	delete(a.runs, entry.id)
	if entry.run == nil {
		entry.err = err
		close(entry.ready)
	}
}

// stop tells the work on a run that somebody has asked to cancel it.
func (a *activeRuns) stop(id event.RunID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if entry := a.runs[id]; entry != nil {
		if entry.cancelRequested = true; entry.run != nil {
			entry.run.stop(client.ErrCancelRequested)
		}
	}
}

// held lists the runs that this process holds now.
func (a *activeRuns) held() []*heldRun {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []*heldRun
	for _, entry := range a.runs {
		if entry.run != nil {
			all = append(all, entry.run)
		}
	}
	return all
}
