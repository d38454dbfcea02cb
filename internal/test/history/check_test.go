package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func names(found []Anomaly) (names []Name) {
	for _, a := range found {
		if !slices.Contains(names, a.Name) {
			names = append(names, a.Name)
		}
	}
	return names
}

// logOf returns a log of these events on two nodes, at epoch 0 and with a millisecond between events.
func logOf(raws ...string) []Replica {
	var log []event.Record
	for i, raw := range raws {
		log = append(log, event.Record{Offset: event.Offset(i), Time: event.Time(i), Raw: []byte(raw)})
	}
	return []Replica{{"n1", log}, {"n2", slices.Clone(log)}}
}

func atEpochs(r []Replica, epochs ...event.Epoch) []Replica {
	for _, r := range r {
		for i, e := range epochs {
			r.Records[i].Epoch = e
		}
	}
	return r
}

const (
	a, b, c   = `{"type":"CUSTOM","value":"a"}`, `{"type":"CUSTOM","value":"b"}`, `{"type":"CUSTOM","value":"c"}`
	end, end2 = `{"type":"RUN_FINISHED"}`, `{"type":"RUN_ERROR","message":"m"}`
	lost      = `{"type":"RUN_ERROR","message":"The host of this run was lost, and no other took it over in time.","code":"host_lost"}`
)

// wrote returns an append with its start and end.
func wrote(from, to time.Duration, first event.Offset, raws ...string) Op {
	return Op{Kind: Append, Outcome: Done, Call: from, Return: to, First: first, Events: raws}
}

func perhaps(raws ...string) Op { return Op{Kind: Append, Outcome: Unknown, Return: 9, Events: raws} }

func refused(r event.Refusal, raws ...string) Op {
	return Op{Kind: Append, Outcome: Refused, Return: 9, Events: raws, Refusal: r}
}

func granted(from, to time.Duration, e event.Epoch, tail event.Offset) Op {
	return Op{Kind: Acquire, Outcome: Done, Call: from, Return: to, Epoch: &e, Tail: tail}
}

func saw(from event.Offset, over bool, seen ...Seen) []Session {
	return []Session{{Reader: "reader", From: from, Seen: seen, Over: over}}
}

// TestCheck: Check finds each anomaly in the smallest history that has it, and none in some histories that only
// look wrong.
func TestCheck(t *testing.T) {
	t.Parallel()
	uneven := logOf(a, b)
	uneven[1].Records = uneven[1].Records[:1]
	late := logOf(a, b)
	late[0].Records[1].Time, late[1].Records[1].Time = -1, -1
	for _, tc := range []struct {
		what string
		want []Name
		h    History
	}{
		{"an unknown append that is there", nil, History{Ops: []Op{perhaps(a)}, Replicas: logOf(a)}},
		{"an unknown append that is not there", nil, History{Ops: []Op{wrote(0, 1, 0, a), perhaps(b)}, Replicas: logOf(a)}},
		{"concurrent appends, the later call first", nil, History{Ops: []Op{wrote(0, 9, 1, a), wrote(1, 8, 0, b)}, Replicas: logOf(b, a)}},
		{"a refused append", nil, History{Ops: []Op{wrote(0, 1, 0, a), refused(&event.OffsetConflict{Tail: 1}, b)}, Replicas: logOf(a)}},
		{"a reader that was cut off", nil, History{Ops: []Op{wrote(0, 1, 0, a, b)}, Replicas: logOf(a, b), Sessions: saw(0, false, Seen{0, a, 2})}},
		{"a reader that resumes", nil, History{Ops: []Op{wrote(0, 1, 0, a, b)}, Replicas: logOf(a, b), Sessions: saw(1, false, Seen{1, b, 2})}},
		{"the old epoch wrote last before the new one was granted", nil, History{Ops: []Op{perhaps(a), granted(0, 5, 1, 1), perhaps(b)}, Replicas: atEpochs(logOf(a, b), 0, 1)}},
		{"the cluster ends a run whose lease is over", nil, History{Lease: 5, Ops: []Op{granted(0, 1, 1, 0), perhaps(a)},
			Replicas: atEpochs(logOf(a, lost), 1, 1), Sessions: saw(0, true, Seen{0, a, 2}, Seen{1, lost, 5})}},

		{"nothing is left of an append", []Name{Lost}, History{Ops: []Op{wrote(0, 1, 0, a), wrote(2, 3, 1, b)}, Replicas: logOf(a)}},
		{"only a reader knows of an event", []Name{Lost}, History{Ops: []Op{perhaps(a), perhaps(b)}, Replicas: logOf(a), Sessions: saw(0, false, Seen{0, a, 1}, Seen{1, b, 1})}},
		{"written once, there twice", []Name{Duplicated}, History{Ops: []Op{wrote(0, 1, 0, a)}, Replicas: logOf(a, a)}},
		{"elsewhere than acknowledged", []Name{Reordered}, History{Ops: []Op{wrote(0, 9, 0, a), wrote(0, 9, 1, b)}, Replicas: logOf(b, a)}},
		{"before what was acknowledged earlier", []Name{Reordered}, History{Ops: []Op{wrote(0, 1, 1, a), perhaps(b), {Kind: Append, Outcome: Unknown, Call: 3, Return: 4, Events: []string{c}}}, Replicas: logOf(c, a)}},
		{"half of an append", []Name{Torn}, History{Ops: []Op{perhaps(a, b)}, Replicas: logOf(a)}},
		{"refused, and there", []Name{RefusedWrite}, History{Ops: []Op{refused(&event.OffsetConflict{Tail: 1}, a)}, Replicas: logOf(a)}},
		{"fenced, and there", []Name{FencedWrite}, History{Ops: []Op{refused(&event.Fenced{CurrentEpoch: 1}, a)}, Replicas: logOf(a)}},
		{"an older epoch after a newer one", []Name{FencedWrite}, History{Ops: []Op{perhaps(a), perhaps(b)}, Replicas: atEpochs(logOf(a, b), 2, 1)}},
		{"an older epoch after a newer one was granted", []Name{FencedWrite}, History{Ops: []Op{granted(0, 1, 2, 0), perhaps(a)}, Replicas: atEpochs(logOf(a), 1)}},
		{"two holders of one epoch", []Name{SharedEpoch}, History{Ops: []Op{granted(0, 1, 1, 0), granted(2, 3, 1, 0)}}},
		{"nobody wrote it", []Name{Invented}, History{Replicas: logOf(a)}},
		{"two ends", []Name{SecondTerminal}, History{Ops: []Op{perhaps(end), perhaps(end2)}, Replicas: logOf(end, end2)}},
		{"it goes on after the end", []Name{AfterEnd}, History{Ops: []Op{perhaps(end), perhaps(a)}, Replicas: logOf(end, a)}},
		{"ended while the lease was live", []Name{EarlyExpiry}, History{Lease: 5, Ops: []Op{granted(0, 1, 1, 0), perhaps(a)},
			Replicas: atEpochs(logOf(a, lost), 1, 1), Sessions: saw(0, true, Seen{0, a, 2}, Seen{1, lost, 4})}},
		{"an event older than the one before", []Name{TimeWentBack}, History{Ops: []Op{perhaps(a), perhaps(b)}, Replicas: late}},
		{"one node has less", []Name{Diverged}, History{Ops: []Op{perhaps(a), perhaps(b)}, Replicas: uneven}},
		{"one node has something else", []Name{Diverged}, History{Ops: []Op{perhaps(a), perhaps(b)}, Replicas: []Replica{logOf(a)[0], logOf(b)[1]}}},
		{"a reader saw something else", []Name{Diverged}, History{Ops: []Op{perhaps(a), perhaps(b)}, Replicas: logOf(a), Sessions: saw(0, false, Seen{0, b, 1})}},
		{"a reader was sent too little", []Name{Skipped}, History{Ops: []Op{wrote(0, 1, 0, a, b)}, Replicas: logOf(a, b), Sessions: saw(0, false, Seen{1, b, 2})}},
		{"a reader was sent the same again", []Name{NonMonotonic}, History{Ops: []Op{wrote(0, 1, 0, a)}, Replicas: logOf(a), Sessions: saw(0, false, Seen{0, a, 2}, Seen{0, a, 2})}},
		{"a stream was ended early", []Name{Unseen}, History{Ops: []Op{wrote(0, 1, 0, a, end)}, Replicas: logOf(a, end), Sessions: saw(0, true, Seen{0, a, 2})}},
	} {
		if got := names(Check(&tc.h)); !slices.Equal(got, tc.want) {
			t.Errorf("%s: found %v, want %v", tc.what, Check(&tc.h), tc.want)
		}
	}
	if found := CompareStates([]State{{"n1", 5, "x"}, {"n2", 6, "y"}, {"n3", 5, "x"}}); found != nil {
		t.Errorf("equal hashes: %v", found)
	}
	if found := CompareStates([]State{{"n1", 5, "x"}, {"n2", 5, "y"}}); !slices.Equal(names(found), []Name{Diverged}) {
		t.Errorf("different hashes: %v", found)
	}
}

// TestLinearize: Linearize finds the smallest histories that no order explains.
func TestLinearize(t *testing.T) {
	t.Parallel()
	read := func(from, to time.Duration, raws ...string) Op {
		o := Op{Client: 1, Kind: Read, Outcome: Done, Call: from, Return: to, Tail: event.Offset(len(raws))}
		for _, raw := range raws {
			o.Chain = Chain(o.Chain, []byte(raw))
		}
		return o
	}
	renewed := func(from, to time.Duration, e event.Epoch) Op {
		return Op{Client: 1, Kind: Renew, Outcome: Done, Call: from, Return: to, Epoch: &e}
	}
	for _, tc := range []struct {
		what string
		want []Name
		ops  []Op
	}{
		{"a read beside an append sees it or not", nil, []Op{wrote(0, 9, 0, a), read(1, 2), read(3, 4, a)}},
		{"an unknown append is seen late", nil, []Op{{Client: 2, Kind: Append, Outcome: Unknown, Return: 1, Events: []string{a}}, read(2, 3), read(4, 5, a)}},
		{"an unknown acquisition comes late", nil, []Op{{Client: 2, Kind: Acquire, Outcome: Unknown, Return: 1}, wrote(2, 3, 0, a), granted(4, 5, 2, 1)}},
		{"nobody took an append", nil, []Op{refused(nil, b), wrote(1, 2, 0, a)}},
		{"a stale read", []Name{Nonlinear}, []Op{wrote(0, 1, 0, a), read(2, 3)}},
		{"a read goes back", []Name{Nonlinear}, []Op{wrote(0, 9, 0, a), read(1, 2, a), read(3, 4)}},
		{"an epoch is skipped", []Name{Nonlinear}, []Op{granted(0, 1, 2, 0)}},
		{"a deposed holder renews", []Name{Nonlinear}, []Op{granted(0, 1, 1, 0), granted(2, 3, 2, 0), renewed(4, 5, 1)}},
		{"fenced by an epoch that is not there yet", []Name{Nonlinear}, []Op{{Kind: Append, Outcome: Refused, Return: 1, Events: []string{b}, Refusal: &event.Fenced{CurrentEpoch: 1}}, granted(2, 3, 1, 0)}},
		{"an offset conflict where there is none", []Name{Nonlinear}, []Op{refused(&event.OffsetConflict{Expected: 1, Tail: 1}, b)}},
	} {
		h := History{Ops: tc.ops, Replicas: logOf(a)}
		if !slices.ContainsFunc(tc.ops, func(o Op) bool { return o.Kind == Append && o.Outcome != Refused }) {
			h.Replicas = nil
		}
		if found, _ := Linearize(&h, time.Minute); !slices.Equal(names(found), tc.want) {
			t.Errorf("%s: %v, want %v", tc.what, found, tc.want)
		}
	}
}

// TestBrokenHistories: damage of every kind at random positions of correct histories is found and named correctly.
func TestBrokenHistories(t *testing.T) {
	t.Parallel()
	broken := map[string]int{}
	for _, seed := range tier.Seeds(60, 60) {
		right := play(rand.New(rand.NewPCG(seed, 0)))
		found, _ := Linearize(right, time.Minute)
		if found = append(found, Check(right)...); found != nil {
			t.Fatalf("seed %d: a right history has %v", seed, found)
		}
		for _, d := range damages {
			rnd := rand.New(rand.NewPCG(seed, 0))
			h := play(rnd)
			if !d.do(rnd, h) {
				continue // nothing that could be damaged in this way
			}
			broken[d.what]++
			found := Check(h)
			if d.want == Nonlinear {
				found, _ = Linearize(h, time.Minute)
			}
			if !slices.Contains(names(found), d.want) {
				t.Errorf("seed %d, %s: found %v, want %s", seed, d.what, found, d.want)
			}
		}
	}
	for _, d := range damages {
		if broken[d.what] < 10 {
			t.Errorf("%s: tried only %d times", d.what, broken[d.what])
		}
	}
	t.Log(fmt.Sprint(broken))
}
