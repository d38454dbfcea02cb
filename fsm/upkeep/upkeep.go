package upkeep

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A flush writes the changes in memory, the overlay, to Badger. Between flushes, the same goroutine does maintenance. It sweeps,
// which means that it removes the keys of deleted logs (runs and streams). It also builds missing indexes, and merges the
// segments of ended runs. This file divides the time among these tasks.

// Host contains what the maintenance needs from the running state machine.
type Host struct {
	Store *stored.Store
	Log   *slog.Logger
	Every time.Duration // how often [Chores.Work] is called while it has work

	Level     func() event.Level // of the cluster
	Flushed   func() uint64      // the applied index of the state in the store
	RenewView func()             // opens a new view for readers, so that Badger can free the space of removed data
	Fatal     func(error)        // stops the machine

	Ended  *EndedIndex
	Merged prometheus.Counter // runs whose segments were merged
}

// EndedIndex says how much of the index of ended runs can be used. The search for runs whose retention is over reads that index,
// and remembers its position there.
type EndedIndex struct {
	Whole atomic.Bool // the index contains all ended runs
	Moved atomic.Bool // a run's retention time has changed, so the search must begin again from the start
}

// Chores is the maintenance that the flusher does in small steps. It is local: offsets, exports and the state hash do not
// change.
type Chores struct {
	Host

	underLoad bool      // the last tick had something to flush
	idleAt    uint64    // the value of Flushed when no task had work, or neverIdle
	until     time.Time // the end of the time for this tick; zero: no limit

	// The to-do lists of the tasks. Each is in Badger, and has one key for each log that needs the work.
	doomed    backlog // deleted runs
	folds     backlog // deleted runs whose records other streams still read. Only the stored projections of their threads are removed
	streams   backlog // deleted streams
	forgotten backlog // deleted runs whose ids are free again
	unmerged  backlog // ended runs whose segments are not merged yet

	// The progress of other tasks.
	labelled      bool         // the index of labels is complete
	feedTrimmedTo event.Offset // the change feed is trimmed up to this offset
	merging       stored.Merging
	reclaimer     reclaimer // frees the disk space of removed keys
}

// neverIdle is no index of the log, so the first call of Work tries all tasks.
const neverIdle = ^uint64(0)

// New returns the maintenance of a store that was opened.
func New(h Host) *Chores {
	return &Chores{
		Host:      h,
		idleAt:    neverIdle,
		doomed:    newBacklog(stored.KeyDoomed),
		folds:     newBacklog(stored.KeyDoomedFolds),
		streams:   newBacklog(stored.KeyDoomedStream),
		forgotten: newBacklog(stored.KeyForgotten),
		unmerged:  newBacklog(stored.KeyUnmerged),
		reclaimer: reclaimer{store: h.Store.DB, log: h.Log, collected: time.Now()},
	}
}

// Maintenance gets half of the time on an idle node, and a tenth under load. It must also progress under load, because a single
// chat is enough to keep a node from ever being idle.
const (
	idleShare   = 2
	loadedShare = 10
)

// Work does maintenance for a part of the time until the next tick. It returns false if it has skipped the tasks, because an
// earlier call has finished them all and nothing was flushed since.
func (c *Chores) Work() (worked bool) {
	share := c.Every / idleShare
	if c.underLoad {
		share = c.Every / loadedShare
	}
	// Only a flush brings new work. So the tasks are skipped if they found nothing to do at this flushed index.
	if flushed := c.Flushed(); c.idleAt != flushed {
		worked = true
		c.until = time.Now().Add(share)
		more := true
		for more && time.Now().Before(c.until) {
			// The tasks are in order of priority: each step goes to the first one that has work.
			more = c.Step(
				c.SweepDoomed, c.SweepStream, c.SweepFolds, c.SweepForgotten, c.SweepChanges,
				c.IndexEnded, c.IndexThreads, c.indexRootThreads, c.IndexLabels,
				c.MergeEnded,
			)
		}
		if !more {
			c.idleAt = flushed
		}
	}
	c.RenewView() // an old view would prevent Badger from freeing the space of removed data
	if err := c.reclaimer.work(); err != nil {
		c.Fatal(fmt.Errorf("fsm: upkeep: %w", err))
	}
	return worked
}

// Step does one step of the first task that has work. It reports whether there was one.
func (c *Chores) Step(todo ...func() (bool, error)) bool {
	for _, task := range todo {
		did, err := task()
		if err != nil {
			c.Fatal(fmt.Errorf("fsm: upkeep: %w", err))
			return false
		}
		if did {
			return true
		}
	}
	return false
}

// hasTimeLeft reports whether a step may begin with a further log.
func (c *Chores) hasTimeLeft() bool { return c.until.IsZero() || time.Now().Before(c.until) }

// NoteLoad records that changes wait for a later flush.
func (c *Chores) NoteLoad() { c.underLoad = true }

// NoteFlushed gets the overlay that a flush has written, or nil if there was nothing to flush. It tells the to-do lists to which the
// flush has added keys that they must search again.
func (c *Chores) NoteFlushed(o *stored.Overlay) {
	c.underLoad = o != nil
	if o == nil {
		return
	}
	// Doomed are the newly deleted runs. Swept are deleted runs whose records no other stream reads any more.
	gone := len(o.Doomed) > 0 || len(o.Swept) > 0
	c.doomed.added = c.doomed.added || gone
	c.folds.added = c.folds.added || gone
	c.forgotten.added = c.forgotten.added || len(o.ForgottenRuns) > 0
	c.streams.added = c.streams.added || len(o.DoomedStreams) > 0
	for _, change := range o.Changed {
		c.unmerged.added = c.unmerged.added || change&stored.ChangeEnded != 0
		if change&stored.ChangeRetained != 0 {
			c.Ended.Moved.Store(true)
		}
	}
}

// Owed returns the approximate size of the removed data whose disk space is not free yet. That includes what was left when the
// node last stopped.
func (c *Chores) Owed() (int64, error) {
	err := c.reclaimer.resume()
	return c.reclaimer.removed, err
}

// Stop asks the running work to end.
func (c *Chores) Stop() { c.reclaimer.stop() }
