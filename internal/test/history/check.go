package history

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

// Check returns the anomalies of a history. It returns none if the history satisfies all guarantees.
func Check(h *History) []Anomaly {
	c := newChecker(h)
	c.replicas()
	c.records()
	c.appends()
	c.order()
	c.authors()
	c.epochs()
	c.expiry()
	for i := range h.Sessions {
		c.session(&h.Sessions[i])
	}
	return c.found
}

type checker struct {
	h       *History
	log     []event.Record
	offsets map[string][]event.Offset // the offsets of each event in the log
	found   []Anomaly
}

func newChecker(h *History) *checker {
	c := &checker{h: h, log: h.Longest(), offsets: map[string][]event.Offset{}}
	for i, r := range c.log {
		c.offsets[string(r.Raw)] = append(c.offsets[string(r.Raw)], event.Offset(i))
	}
	return c
}

func (c *checker) report(name Name, at event.Offset, format string, args ...any) {
	c.found = append(c.found, Anomaly{Name: name, Run: c.h.Run, Offset: at, Detail: fmt.Sprintf(format, args...)})
}

// replicas checks that all nodes have the same events, with the same epochs and times.
func (c *checker) replicas() {
	for _, r := range c.h.Replicas {
		for i, want := range c.log {
			if i >= len(r.Records) {
				c.report(Diverged, event.Offset(i), "%s holds %d events, another node %d", r.Node, len(r.Records), len(c.log))
				break
			}
			got := r.Records[i]
			if got.Offset != want.Offset || got.Epoch != want.Epoch || got.Time != want.Time || string(got.Raw) != string(want.Raw) {
				c.report(Diverged, event.Offset(i), "%s holds %d@%d %s, another node %d@%d %s", r.Node, got.Offset, got.Epoch, got.Raw, want.Offset, want.Epoch, want.Raw)
				break
			}
		}
	}
}

// records checks that the log itself is valid.
func (c *checker) records() {
	ended := false
	for i, r := range c.log {
		at := event.Offset(i)
		if r.Offset != at {
			c.report(Lost, at, "in its place is offset %d", r.Offset)
			return // every later event would also be reported
		}
		if i > 0 && r.Time < c.log[i-1].Time {
			c.report(TimeWentBack, at, "%d after %d", r.Time, c.log[i-1].Time)
		}
		if i > 0 && r.Epoch < c.log[i-1].Epoch {
			c.report(FencedWrite, at, "epoch %d after %d", r.Epoch, c.log[i-1].Epoch)
		}
		last := terminal(r.Raw)
		switch {
		case ended && last:
			c.report(SecondTerminal, at, "%s", r.Raw)
		case ended:
			c.report(AfterEnd, at, "%s", r.Raw)
		}
		ended = ended || last
	}
	for i, r := range c.log {
		if first := c.offsets[string(r.Raw)][0]; first < event.Offset(i) {
			c.report(Duplicated, event.Offset(i), "also at %d: %s", first, r.Raw)
		}
	}
}

func terminal(raw []byte) bool {
	e, err := event.ParseEvent(raw)
	return err == nil && e.Header.Type.Terminal()
}

// appends checks that each append is in the log as its client was told.
func (c *checker) appends() {
	for _, o := range c.h.Ops {
		if o.Kind != Append {
			continue
		}
		there := 0
		for i, raw := range o.Events {
			at := c.offsets[raw]
			want := o.First + event.Offset(i)
			if len(at) > 0 {
				there++
			}
			switch {
			case o.Outcome == Done && len(at) == 0:
				c.report(Lost, want, "%v", o)
			case o.Outcome == Done && !slices.Contains(at, want):
				c.report(Reordered, want, "it stands at %d: %v", at[0], o)
			case o.Outcome == Refused && len(at) > 0:
				name := RefusedWrite
				if o.Refusal != nil && o.Refusal.Code() == event.CodeFenced {
					name = FencedWrite
				}
				c.report(name, at[0], "%v", o)
			case len(at) > 0 && o.Epoch != nil && c.log[at[0]].Epoch != *o.Epoch:
				c.report(FencedWrite, at[0], "it stands there at epoch %d: %v", c.log[at[0]].Epoch, o)
			}
		}
		if o.Outcome == Unknown && there > 0 && there < len(o.Events) {
			c.report(Torn, 0, "%d of %d events are there: %v", there, len(o.Events), o)
		}
	}
}

// written returns the offset of an append, if it is in the log.
func (c *checker) written(o *Op) (event.Offset, bool) {
	if o.Kind != Append || len(o.Events) == 0 || len(c.offsets[o.Events[0]]) == 0 {
		return 0, false
	}
	return c.offsets[o.Events[0]][0], true
}

// order checks appends of all clients: one that started after another was acknowledged must come later in the
// log.
func (c *checker) order() {
	type positioned struct {
		op *Op
		at event.Offset
	}
	var called, returned []positioned
	for i := range c.h.Ops {
		o := &c.h.Ops[i]
		if at, ok := c.written(o); ok {
			called = append(called, positioned{o, at})
			if o.Outcome == Done {
				returned = append(returned, positioned{o, at})
			}
		}
	}
	slices.SortFunc(called, func(a, b positioned) int { return cmp.Compare(a.op.Call, b.op.Call) })
	slices.SortFunc(returned, func(a, b positioned) int { return cmp.Compare(a.op.Return, b.op.Return) })
	var before *positioned // the acknowledged append with the highest offset so far
	for _, o := range called {
		for len(returned) > 0 && returned[0].op.Return < o.op.Call {
			if before == nil || returned[0].at > before.at {
				before = &returned[0]
			}
			returned = returned[1:]
		}
		if before != nil && o.at < before.at {
			c.report(Reordered, o.at, "%v; before it was invoked, offset %d was acknowledged: %v", o.op, before.at, before.op)
		}
	}
}

// clusters returns the offset of the first event with which the cluster ended the run. If the cluster did not
// end it, this is the tail.
func (c *checker) clusters() event.Offset {
	n := event.Offset(len(c.log))
	lost := grammar.Closers(&grammar.Progress{Started: true}, c.h.Run, "", event.StatusLost)
	unhosted := grammar.UnhostedClosers(&grammar.Progress{Started: true}, c.h.Run, "")
	if n == 0 || string(c.log[n-1].Raw) != string(lost[len(lost)-1].Raw) && string(c.log[n-1].Raw) != string(unhosted[0].Raw) {
		return n
	}
	clients := c.clients()
	for n > 0 && !clients[string(c.log[n-1].Raw)] {
		n--
	}
	return n
}

func (c *checker) clients() map[string]bool {
	all := map[string]bool{}
	for _, o := range c.h.Ops {
		for _, raw := range o.Events {
			all[raw] = true
		}
	}
	return all
}

// authors checks that each event was written by a client or by the cluster.
func (c *checker) authors() {
	clients, end := c.clients(), c.clusters()
	for i, r := range c.log[:end] {
		if !clients[string(r.Raw)] {
			c.report(Invented, event.Offset(i), "%s", r.Raw)
		}
	}
}
