package history

import (
	"fmt"
	"io"
	"math"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/runlog/runlog/event"
)

// Linearize searches for an order of all operations in which a single log would have given every client the
// response that it got. Each operation must take effect between its call and its return. Porcupine does the
// search. draw writes its result as a web page.
//
// The nodes' log shows what happened to operations of unknown outcome. An append took effect if its events are
// in the log, and their offset is known. Otherwise it never took effect, because nothing is ever removed from a
// log. An acquisition may have taken effect at any time after its call, or after all other operations, which is
// the same as never.
func Linearize(h *History, timeout time.Duration) (found []Anomaly, draw func(io.Writer) error) {
	m := porcupine.Model{
		Init:              func() any { return state{} },
		Step:              func(s, in, _ any) (bool, any) { return s.(state).step(in.(*step)) },
		DescribeOperation: func(in, _ any) string { return in.(*step).String() },
		DescribeState:     func(s any) string { return s.(state).String() },
	}
	result, info := porcupine.CheckOperationsVerbose(m, operations(h), timeout)
	switch result {
	case porcupine.Illegal:
		found = []Anomaly{{Name: Nonlinear, Run: h.Run, Detail: fmt.Sprintf("no order explains these %d operations", len(h.Ops))}}
	case porcupine.Unknown:
		found = []Anomaly{{Name: Undecided, Run: h.Run, Detail: fmt.Sprintf("%d operations were not ordered within %v", len(h.Ops), timeout)}}
	}
	return found, func(w io.Writer) error { return porcupine.Visualize(m, info, w) }
}

// state is the state of a run in the model.
type state struct {
	tail  event.Offset
	chain uint64
	epoch event.Epoch
	ended bool
}

func (s state) String() string {
	return fmt.Sprintf("tail %d, epoch %d, ended %t", s.tail, s.epoch, s.ended)
}

// step is one operation in the model.
type step struct {
	Op
	ends    bool // it has the terminal event
	cluster bool // the cluster's own events that end the run
}

// operations returns the operations that restrict the order.
func operations(h *History) []porcupine.Operation {
	c := newChecker(h)
	var all []porcupine.Operation
	add := func(s *step, until time.Duration) {
		all = append(all, porcupine.Operation{ClientId: s.Client, Input: s, Call: int64(s.Call), Return: int64(until)})
	}
	for _, o := range h.Ops {
		s := &step{Op: o}
		for _, raw := range o.Events {
			s.ends = s.ends || terminal([]byte(raw))
		}
		switch at, there := c.written(&o); {
		case o.Outcome != Unknown:
			add(s, o.Return)
		case o.Kind == Append && there:
			s.First = at
			add(s, math.MaxInt64)
		case o.Kind == Acquire:
			add(s, math.MaxInt64)
		}
	}
	if end := c.clusters(); int(end) < len(c.log) {
		s := &step{Client: clients(h.Ops), Kind: Append, Outcome: Done, First: end, ends: true, cluster: true}
		for _, r := range c.log[end:] {
			s.Events = append(s.Events, string(r.Raw))
		}
		add(s, math.MaxInt64)
	}
	return all
}

// clients returns the number of clients. The cluster is drawn below the last one.
func clients(ops []Op) (n int) {
	for _, o := range ops {
		n = max(n, o.Client+1)
	}
	return n
}

// step reports whether an operation can get its response in this state, and returns the next state.
func (s state) step(o *step) (bool, state) {
	if o.Outcome == Refused {
		return s.refuses(o), s
	}
	switch o.Kind {
	case Append:
		if s.ended || o.First != s.tail || !o.cluster && o.at() != s.epoch || o.Expect != nil && *o.Expect != s.tail {
			return false, s
		}
		s.tail += event.Offset(len(o.Events))
		for _, raw := range o.Events {
			s.chain = Chain(s.chain, []byte(raw))
		}
		s.ended = o.ends
		return true, s
	case Acquire:
		if o.Outcome == Unknown {
			if !s.ended {
				s.epoch++
			}
			return true, s
		}
		// A retried request gets the epoch of its first attempt and the current tail.
		ok := !s.ended && *o.Epoch == s.epoch+1 && o.Tail >= s.tail
		s.epoch++
		return ok, s
	case Renew:
		return !s.ended && *o.Epoch == s.epoch, s
	}
	return o.Tail == s.tail && o.Chain == s.chain && o.Ended == s.ended, s
}

// refuses reports whether the refusal of an operation matches the state.
func (s state) refuses(o *step) bool {
	switch r := o.Refusal.(type) {
	case nil:
		return true // no node accepted the request
	case *event.Fenced:
		return r.CurrentEpoch == s.epoch && r.Epoch != s.epoch
	case *event.RunEnded:
		return s.ended && r.TerminalOffset+1 == s.tail
	case *event.OffsetConflict:
		return !s.ended && r.Tail == s.tail && r.Expected != s.tail
	case *event.LeaseHeld:
		return !s.ended && o.Kind == Acquire
	}
	return false // the clients cause no other refusals
}

// at returns the epoch of a write. Without an epoch it is 0, the epoch of a run that never had a lease.
func (o *step) at() event.Epoch {
	if o.Epoch == nil {
		return 0
	}
	return *o.Epoch
}
