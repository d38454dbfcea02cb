package queues

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// model follows the stream of changes, and checks that the laws allow each of them.
type model struct {
	p      *Play
	runs   map[event.RunID]*run
	open   []*run // in order of creation
	counts map[string]int
}

// run is what the changes have said about a run.
type run struct {
	client.NewRun
	story            []string
	holders          map[event.Epoch]event.HolderID
	expired          []event.Epoch
	held, hasSlot    bool // hasSlot: it counts in its limit
	cancelled, ended bool
	interrupted      bool // a newer run of its thread must cancel it
	mayHaveTurn      bool // at some moment, no older run has certainly blocked it
	created          client.PlacedChange
}

func (r *run) fail(m *model, format string, args ...any) {
	plan, _ := json.Marshal(r.NewRun) // it was sent as JSON
	m.p.t.Errorf("%s %s\n%s\n%s", r.RunID, fmt.Sprintf(format, args...), plan, strings.Join(r.story, "\n"))
}

func (m *model) apply(c client.PlacedChange) {
	if c.Change.Change == event.ChangeCreated {
		m.create(c)
	}
	r := m.runs[c.RunID]
	r.story = append(r.story, fmt.Sprintf("%d %s, epoch %d of %q", c.Time, c.Change.Change, c.Epoch, c.Holder))
	switch c.Change.Change {
	case event.ChangeAcquired:
		m.checkAcquired(r, c)
		r.holders[c.Epoch], r.held, r.hasSlot = c.Holder, true, true
		m.counts["leases"]++
	case event.ChangeLapsed:
		r.held, r.expired = false, append(r.expired, c.Epoch)
		m.counts["expired leases"]++
	case event.ChangeReleased:
		r.held, r.hasSlot = false, false
	case event.ChangeCancelRequested:
		r.cancelled = true
	case event.ChangeEnded:
		m.checkEnded(r, c)
		r.ended, m.open = true, slices.DeleteFunc(m.open, func(o *run) bool { return o == r })
		m.counts[string(c.Status)]++
	}
	for _, o := range m.open {
		o.mayHaveTurn = o.mayHaveTurn || o.ThreadID == r.ThreadID && !slices.ContainsFunc(m.older(o), (*run).blocks)
	}
}

func (m *model) create(c client.PlacedChange) {
	r := &run{NewRun: m.p.plans[c.RunID], holders: map[event.Epoch]event.HolderID{}, created: c}
	if r.StartAt != 0 {
		r.StartAt += c.Time - userTime
	}
	m.runs[c.RunID], m.open = r, append(m.open, r)
	if r.queues() && len(m.older(r)) > 0 {
		m.counts["queued"]++
	}
	for _, o := range m.older(r) {
		o.interrupted = o.interrupted || r.OnBusy == "interrupt"
	}
}

func (r *run) queues() bool { return r.OnBusy == "enqueue" || r.OnBusy == "interrupt" }

// blocks reports whether it is certain that later runs wait for r. They pass one that only waits for its start time.
func (r *run) blocks() bool { return r.queues() || r.StartAt == 0 || len(r.holders) > 0 }

// older returns the open runs that were created before r in its thread.
func (m *model) older(r *run) []*run {
	return slices.DeleteFunc(slices.Clone(m.open[:slices.Index(m.open, r)]), func(o *run) bool { return o.ThreadID != r.ThreadID })
}

func (m *model) checkAcquired(r *run, c client.PlacedChange) {
	if r.held || r.ended || int(c.Epoch) != len(r.holders)+1 {
		r.fail(m, "has two hosts")
		return
	}
	if r.queues() && !r.mayHaveTurn {
		r.fail(m, "got a host before its turn: %s is open", m.older(r)[0].RunID)
	}
	if c.Time < r.StartAt {
		r.fail(m, "got a host before its start time")
	}
	if r.Limit == nil || r.hasSlot {
		return
	}
	var withSlot []event.RunID
	for _, o := range m.open {
		if o.hasSlot && o.Limit != nil && o.Limit.In(o.ThreadID) == r.Limit.In(r.ThreadID) {
			withSlot = append(withSlot, o.RunID)
		}
	}
	if len(withSlot) >= r.Limit.Max {
		r.fail(m, "got a host beyond its limit, beside %v", withSlot)
	}
}

func (m *model) checkEnded(r *run, c client.PlacedChange) {
	switch {
	case r.interrupted && !r.cancelled:
		r.fail(m, "was not cancelled by an interrupt")
	case c.Status == event.StatusCancelled && !r.cancelled:
		r.fail(m, "was cancelled without a request")
	case c.Status == event.StatusFailed && len(r.expired) <= maxTakeovers:
		r.fail(m, "has failed after too few takeovers")
	case c.Status != event.StatusLost:
	case aliveBetween(m.p.lives[r.Agent], r.created.Offset, c.Offset):
		r.fail(m, "was lost while a host was alive")
	case c.Time < max(r.created.Time, r.StartAt)+event.Time(window.Milliseconds()/2): // the log's clock is not the lessor's
		r.fail(m, "was lost before its window was over")
	}
}

// aliveBetween reports whether it is certain that a host's claims came less than a window apart, from one change to another.
func aliveBetween(signs []signOfLife, first, last event.Offset) bool {
	for i := 1; i < len(signs); i++ {
		switch {
		case signs[i].changes <= first:
		case signs[i].responded.Sub(signs[i-1].sent) >= window:
			return false
		case signs[i-1].changes > last:
			return true
		}
	}
	return false
}
