package raftlog

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
)

// deal is a command that the leader adds to an entry, so that a waiting claim gets runs that the entry creates.
type deal struct {
	waiter  *lease.Waiter
	command event.ClaimNewRuns
	at      time.Time     // before its entry was proposed
	settled chan struct{} // closed when the fields below are set
	result  event.Result
	err     error // ErrOutcomeUnknown, or nil
}

// dealBytes is the usual size of the command of a deal.
const dealBytes = 160

// creation is a command of an entry that creates a run.
type creation struct {
	event.CreateRun
	position int
}

// canBeDealt reports whether the new run can be ready at once, and needs no place in a limit. A retry inherits these things.
func canBeDealt(c *event.CreateRun) bool {
	return c.Started != nil && c.Holder == "" && c.StartAt == 0 && c.Limit == (event.Limit{}) && !c.Retry
}

// creations returns the commands of a group whose runs can be dealt. A deal costs about as much as its creation. So only
// an entry that is at most half full can get deals.
func (g *group) creations() (all []creation) {
	if !g.fits(len(g.commands), len(g.commands)*dealBytes, g.cost) {
		return nil
	}
	position := 0
	for _, command := range g.commands {
		if command == nil {
			continue
		}
		if c, ok := event.Creation(command); ok && canBeDealt(&c) {
			all = append(all, creation{c, position})
		}
		position++
	}
	return all
}

// reserve returns the deals for the entry of a group. The caller must settle them.
func (d *dealer) reserve(ten *tenure, g *group) (deals []*deal) {
	creations := g.creations()
	if len(creations) == 0 || d.state.Roster().Level < event.KindClaimNewRuns.Level() {
		return nil
	}
	keysChanged := d.state.KeysChanged()
	d.lessor.withClaims(ten, func(cs *lease.Claims) {
		for i := range creations {
			c := &creations[i]
			w := cs.Reserve(&c.CreateRun, keysChanged)
			if w == nil {
				continue
			}
			if d.unheard[w] == nil {
				deals = append(deals, d.begin(w))
			}
			own := &d.unheard[w].command
			own.Runs = append(own.Runs, event.NewRun{Run: c.Run, Position: c.position})
		}
	})
	return deals
}

// begin makes a deal without runs. The caller has the lessor's lock.
func (d *dealer) begin(w *lease.Waiter) *deal {
	c := w.Claim()
	own := &deal{
		waiter: w, at: time.Now(), settled: make(chan struct{}),
		command: event.ClaimNewRuns{Holder: c.Holder, Agent: c.Agent, LeaseMs: c.LeaseMs, TakeoverMs: c.TakeoverMs, Key: c.Key},
	}
	d.open[c.Key], d.unheard[w] = own, own
	return own
}

// settle gives the outcome of an entry to its deals. Their results are the last ones. A claim that has certainly got no run
// goes on waiting.
func (d *dealer) settle(ten *tenure, deals []*deal, results []event.Result, err error) {
	if len(deals) == 0 {
		return
	}
	l := d.lessor
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ten == ten {
		l.take()
	}
	for i, own := range deals {
		if err == nil {
			own.result = results[len(results)-len(deals)+i]
		} else if errors.Is(err, ErrOutcomeUnknown) {
			own.err = err
		}
		over := own.err != nil || len(own.result.Claimed()) > 0
		if delete(d.open, own.command.Key); !over {
			delete(d.unheard, own.waiter)
		}
		close(own.settled)
		if l.ten == ten {
			l.judge.Claims().Settle(own.waiter, over)
		}
	}
}

// dealOf returns the deal that has or can have runs for a claim, or nil. The claim must have left the line.
func (d *dealer) dealOf(w *lease.Waiter) *deal {
	d.lessor.mu.Lock()
	defer d.lessor.mu.Unlock()
	defer delete(d.unheard, w)
	return d.unheard[w]
}

// settles waits for the outcome of a deal, and reports whether it has come.
func (d *dealer) settles(ctx context.Context, own *deal) bool {
	select {
	case <-own.settled:
	case <-ctx.Done():
	case <-d.lessor.abort:
	}
	select {
	case <-own.settled:
		return true
	default:
		return false
	}
}
