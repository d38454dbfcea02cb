package raftlog

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/event"
)

type leaseView = event.LeaseView

// leaseChanges collects what the state machine reports about leases while this node is the leader, until the lessor, the
// leader's loop for leases, fetches it. The state machine's goroutine must not wait for the lessor.
//
// A view describes one run or lock after a change. For each run, only the last view is kept, so the number of runs limits
// what is collected.
type leaseChanges struct {
	mu    sync.Mutex
	on    bool // views are collected. Otherwise this node does not lead, and they are dropped
	views []leaseView
	at    map[lockOrRun]int // positions in views

	agents atomic.Pointer[event.Agents] // the settings of the agents, which the lessor stores here for urgent

	idle atomic.Bool   // lessor.checkIdle sets it while the lessor has nothing to do. Then every change wakes it
	wake chan struct{} // has a token if there are changes for which the lessor must not wait until its next tick
}

// lockOrRun identifies a lease. A lock and a run can have the same name.
type lockOrRun struct {
	name event.RunID
	lock bool
}

func newLeaseChanges() *leaseChanges { return &leaseChanges{wake: make(chan struct{}, 1)} }

// applied adds what an entry changed, and wakes the lessor if that is idle or the change is urgent. The state machine calls it.
func (c *leaseChanges) applied(views []leaseView) {
	if c.add(views) && (c.idle.Load() || slices.ContainsFunc(views, c.urgent)) {
		c.wakeLessor()
	}
}

func (c *leaseChanges) wakeLessor() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// urgent reports whether the lessor must see this change before its next tick: a run may have to end now, or a waiting claim
// of a host can get a run.
func (c *leaseChanges) urgent(v leaseView) bool {
	if v.Ended {
		// Two kinds of views have Ended. One with Agents is about no run: it brings new settings of the agents, and is always urgent.
		// The other is the end of a run. It is urgent if the run has a limit, or its agent has a concurrency, because the free slot
		// lets another run start.
		return v.Agents != nil || v.Offer.Dispatch.Limited() || c.agents.Load().Of(v.Offer.Dispatch.OrZero().Agent).Concurrency > 0
	}
	if v.State == event.LeaseStateHeld {
		// A running run matters only if it has yielded its concurrency slot, because it waits for its children.
		return v.Offer.Dispatch != nil && v.Offer.Dispatch.Place == event.PlaceYielded
	}
	// The run has no live lease. So a cancel can end it at once, or a claim can get it. Order is 0 if the run is not claimable.
	return v.CancelRequested || v.Offer.Order != 0
}

func (c *leaseChanges) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.on, c.views, c.at = true, nil, make(map[lockOrRun]int)
}

func (c *leaseChanges) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.on, c.views, c.at = false, nil, nil
}

// add collects the views. It returns false if it has dropped them, because this node does not lead. A renewal in an older view
// is kept when a newer view replaces it.
func (c *leaseChanges) add(views []leaseView) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.on {
		return false
	}
	for i := range views {
		name := lockOrRun{views[i].Run, views[i].Lock}
		at, ok := c.at[name]
		if !ok {
			c.at[name] = len(c.views)
			c.views = append(c.views, views[i])
			continue
		}
		// The old view can say that the host has renewed its lease. That counts only for the lease of the same epoch.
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
	clear(c.at)
	return views
}
