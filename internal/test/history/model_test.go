package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

// run is a single copy of a run. Tests let clients use it to get a correct history.
type run struct {
	rnd   *rand.Rand
	h     History
	now   time.Duration
	free  []time.Duration // when each client's last operation returned
	log   []event.Record
	chain uint64
	epoch event.Epoch
	ended bool
}

const leaseTerm = time.Second

// play lets clients use a run until a client or the cluster ends it.
func play(rnd *rand.Rand) *History {
	r := &run{rnd: rnd, h: History{Run: "r", Lease: leaseTerm}, free: make([]time.Duration, 4)}
	r.acquire(0)
	for r.at(0, `{"type":"RUN_STARTED"}`); len(r.log) < 30; {
		switch client := rnd.IntN(4); rnd.IntN(8) {
		case 0:
			r.acquire(client)
		case 1:
			r.renew(client)
		case 2:
			r.read(client)
		default:
			r.at(client, r.say(client)...)
		}
	}
	if rnd.IntN(2) == 0 {
		for k := 0; !r.ended; k++ { // until it is accepted
			r.at(0, fmt.Sprintf(`{"type":"RUN_FINISHED","result":%d}`, k))
		}
	} else {
		r.now += leaseTerm
		closers := grammar.Closers(&grammar.Progress{Started: true}, "r", "t", event.StatusLost)
		r.write(string(closers[0].Raw))
	}
	for client := range r.free {
		r.read(client)
		r.at(client, r.say(client)...) // refused
	}
	for _, node := range []string{"n1", "n2", "n3"} {
		r.h.Replicas = append(r.h.Replicas, Replica{Node: node, Records: slices.Clone(r.log)})
	}
	r.tails()
	return &r.h
}

func (r *run) say(client int) (raws []string) {
	for i := range 1 + r.rnd.IntN(3) {
		raws = append(raws, fmt.Sprintf(`{"type":"CUSTOM","name":"c%d","value":"%v.%d"}`, client, len(r.h.Ops), i))
	}
	return raws
}

func (r *run) write(raws ...string) {
	for _, raw := range raws {
		r.log = append(r.log, event.Record{Offset: event.Offset(len(r.log)), Epoch: r.epoch, Time: event.Time(r.now.Milliseconds()), Raw: []byte(raw)})
		r.chain = Chain(r.chain, []byte(raw))
		r.ended = terminal([]byte(raw))
	}
}

// done records an operation that takes effect now. It may overlap with operations of other clients.
func (r *run) done(o Op) {
	o.Call = max(r.free[o.Client]+1, r.now-time.Duration(r.rnd.IntN(30))*time.Millisecond)
	r.now = max(r.now, o.Call) + time.Millisecond
	o.Return = r.now + time.Duration(r.rnd.IntN(30))*time.Millisecond
	r.free[o.Client] = o.Return
	r.h.Ops = append(r.h.Ops, o)
}

// begin waits until a client has the response to its previous operation.
func (r *run) begin(client int) { r.now = max(r.now, r.free[client]) + time.Millisecond }

// at appends at the current epoch, or sometimes at an older one.
func (r *run) at(client int, raws ...string) {
	r.begin(client)
	epoch := r.epoch
	o := Op{Client: client, Kind: Append, Outcome: Done, Epoch: &epoch, Events: raws, First: event.Offset(len(r.log))}
	switch {
	case r.ended:
		o.Outcome, o.Refusal = Refused, &event.RunEnded{TerminalOffset: event.Offset(len(r.log) - 1)}
	case epoch > 1 && r.rnd.IntN(5) == 0:
		epoch--
		o.Outcome, o.Refusal = Refused, &event.Fenced{Epoch: epoch, CurrentEpoch: r.epoch}
	default:
		r.write(raws...)
		if r.rnd.IntN(6) == 0 {
			o.Outcome, o.First = Unknown, 0
		}
	}
	r.done(o)
}

func (r *run) acquire(client int) {
	r.begin(client)
	r.epoch++
	epoch := r.epoch
	o := Op{Client: client, Kind: Acquire, Outcome: Done, Epoch: &epoch, Tail: event.Offset(len(r.log))}
	if r.rnd.IntN(6) == 0 {
		o.Outcome, o.Epoch = Unknown, nil
	}
	r.done(o)
}

func (r *run) renew(client int) {
	r.begin(client)
	epoch := r.epoch
	r.done(Op{Client: client, Kind: Renew, Outcome: Done, Epoch: &epoch})
}

func (r *run) read(client int) {
	r.begin(client)
	r.done(Op{Client: client, Kind: Read, Outcome: Done, Tail: event.Offset(len(r.log)), Chain: r.chain, Ended: r.ended})
}

// tails adds readers that sometimes reconnect.
func (r *run) tails() {
	for k := range 2 {
		for from := 0; from < len(r.log); {
			to := min(len(r.log), from+1+r.rnd.IntN(20))
			s := Session{Reader: fmt.Sprint("reader ", k), From: event.Offset(from), Over: to == len(r.log)}
			for _, rec := range r.log[from:to] {
				s.Seen = append(s.Seen, Seen{rec.Offset, string(rec.Raw), time.Duration(rec.Time)*time.Millisecond + time.Millisecond})
			}
			r.h.Sessions = append(r.h.Sessions, s)
			from = to
		}
	}
}
