package raftlog

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

type leaseView = command.LeaseView

// leaseChanges carries changes of leases from the state machine to the lessor, the leader's loop for leases. The state machine
// must not wait for the lessor. So it adds a view of each changed run or lock here, and the lessor fetches them at its next tick.
//
// For example, a host appends to a run a hundred times between two ticks. The lessor gets only the last view of that run, so the
// number of runs limits the memory. But if the host releases the run, the lessor wakes at once, because another host may wait for it.
type leaseChanges struct {
	mu         sync.Mutex
	collecting bool // false while this node does not lead
	views      []leaseView
	indexes    map[lockOrRun]int // in views

	wake chan struct{} // has a token if the lessor must not wait until its next tick

	// The lessor sets these.
	idle   atomic.Bool                    // it has nothing to do and does not tick, so every change must wake it
	agents atomic.Pointer[command.Agents] // the settings of the agents
}

// lockOrRun identifies a lease. A lock and a run can have the same name.
type lockOrRun struct {
	name event.RunID
	lock bool
}

func newLeaseChanges() *leaseChanges { return &leaseChanges{wake: make(chan struct{}, 1)} }

// onApplied is called by the state machine with what an entry has changed.
func (c *leaseChanges) onApplied(views []leaseView) {
	if !c.add(views) {
		return
	}
	if c.idle.Load() || slices.ContainsFunc(views, c.isUrgent) {
		c.wakeLessor()
	}
}

func (c *leaseChanges) wakeLessor() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// isUrgent reports whether a change may let a run end now, or give a run to a waiting host.
func (c *leaseChanges) isUrgent(v leaseView) bool {
	dispatch := v.Offer.Dispatch
	switch {
	case v.Ended && v.Agents != nil: // this view is about no run: it brings new settings of the agents
		return true
	case v.Ended: // under a concurrency limit of the run or of its agent, the free slot lets another run start
		return dispatch.Limited() || c.agents.Load().Of(dispatch.OrZero().Agent).Concurrency > 0
	case v.State == event.LeaseStateHeld: // a run frees its slot while it waits for its children
		return dispatch != nil && dispatch.Slot == command.SlotYielded
	}
	// The run has no live lease. So a cancel can end it at once, or a host can get it.
	isClaimable := v.Offer.Order != 0
	return v.CancelRequested || isClaimable
}

func (c *leaseChanges) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.collecting, c.views, c.indexes = true, nil, make(map[lockOrRun]int)
}

func (c *leaseChanges) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.collecting, c.views, c.indexes = false, nil, nil
}

// add collects the views, and returns true. If this node does not lead, it drops them and returns false.
func (c *leaseChanges) add(views []leaseView) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.collecting {
		return false
	}
	for i := range views {
		name := lockOrRun{views[i].Run, views[i].Lock}
		at, ok := c.indexes[name]
		if !ok {
			c.indexes[name] = len(c.views)
			c.views = append(c.views, views[i])
			continue
		}
		// A renewal must not get lost with the old view. But it counts only for the lease of the same epoch.
		renewed := c.views[at].Renewed && c.views[at].Epoch == views[i].Epoch
		c.views[at] = views[i]
		c.views[at].Renewed = renewed || views[i].Renewed
	}
	return true
}

// drain returns what was collected, in the order of the first change.
func (c *leaseChanges) drain() []leaseView {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.views) == 0 {
		return nil
	}
	views := c.views
	c.views = nil
	clear(c.indexes)
	return views
}
