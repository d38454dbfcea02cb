package host

import (
	"context"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// claims are the runs that this process works on or is about to acquire. They prevent that a run is acquired
// twice, because a message was sent again or because the search for abandoned runs finds it.
type claims struct {
	mu   sync.Mutex
	runs map[event.RunID]*claim
}

// claim is the claim of one run.
type claim struct {
	id    event.RunID
	ready chan struct{} // closed when it is known whether the run was acquired
	err   error         // why the run was not acquired; read it after ready

	run     *heldRun
	stopped bool // somebody has asked to cancel the run
}

// wait returns why the run was not acquired, as soon as that is known, or why ctx has ended.
func (one *claim) wait(ctx context.Context) error {
	select {
	case <-one.ready:
		return one.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// take claims a run. If the run is claimed already, it returns the existing claim and false.
func (c *claims) take(id event.RunID) (*claim, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one := c.runs[id]; one != nil {
		return one, false
	}
	one := &claim{id: id, ready: make(chan struct{})}
	if c.runs == nil {
		c.runs = map[event.RunID]*claim{}
	}
	c.runs[id] = one
	return one, true
}

// had records that the run was acquired.
func (c *claims) had(one *claim, run *heldRun) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one.run = run; one.stopped {
		run.stop(client.ErrCancelRequested)
	}
	close(one.ready)
}

// drop removes a claim. err is the reason if the run could not be acquired. A second call does nothing, even if the run has
// been claimed again.
func (c *claims) drop(one *claim, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs[one.id] != one {
		return
	}
	delete(c.runs, one.id)
	if one.run == nil {
		one.err = err
		close(one.ready)
	}
}

// stop tells the work on a run that somebody has asked to cancel it.
func (c *claims) stop(id event.RunID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one := c.runs[id]; one != nil {
		if one.stopped = true; one.run != nil {
			one.run.stop(client.ErrCancelRequested)
		}
	}
}

// held lists the runs that this process holds now.
func (c *claims) held() []*heldRun {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []*heldRun
	for _, one := range c.runs {
		if one.run != nil {
			all = append(all, one.run)
		}
	}
	return all
}
