package fsm

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

// keptRun is a run in the simple model of retention.
type keptRun struct {
	id      event.RunID
	endedAt event.Time // 0: open
	retain  *int64
	asks    string // its question; empty: none
	answers string
}

// keeper is the simple model: the existing runs, in order of their end.
type keeper struct {
	by      event.Retention
	ended   []*keptRun // in order
	open    []*keptRun
	pending map[string]bool
}

// purge removes the runs that must be purged according to the documentation.
func (k *keeper) purge(now event.Time) {
	drop := func(over func(*keptRun) bool) {
		k.ended = slices.DeleteFunc(k.ended, func(r *keptRun) bool {
			gone := over(r)
			if gone {
				delete(k.pending, r.asks)
			}
			return gone
		})
	}
	drop(func(r *keptRun) bool {
		return r.retain != nil && *r.retain >= 0 && r.endedAt+event.Time(*r.retain) <= now
	})
	drop(func(r *keptRun) bool {
		return r.retain == nil && k.by.MaxAgeMs != nil && r.endedAt+event.Time(*k.by.MaxAgeMs) <= now
	})
	left := 0
	for _, r := range k.ended {
		if r.retain == nil {
			left++
		}
	}
	drop(func(r *keptRun) bool {
		if r.retain != nil {
			return false
		}
		left-- // now it is how many ended later
		return k.by.MaxRuns != nil && left >= int(*k.by.MaxRuns) && !k.pending[r.asks]
	})
}

func (k *keeper) ids() []event.RunID {
	var ids []event.RunID
	for _, r := range slices.Concat(k.open, k.ended) {
		ids = append(ids, r.id)
	}
	slices.Sort(ids)
	return ids
}

// retentionLaw runs a leader, a node that only applies entries, and the model.
type retentionLaw struct {
	leader, other *machine
	index         uint64
	now           event.Time
	model         keeper
	made          int
	stale         []event.Command // verdicts of before
}

const anHour = 3_600_000

// apply applies an entry on both nodes.
func (l *retentionLaw) apply(commands ...event.Command) []event.Result {
	l.index++
	e := &raft.Log{Index: l.index, Term: 1, Type: raft.LogCommand, Data: event.AppendEntry(nil, event.Entry{Time: l.now, Commands: commands})}
	l.other.Apply(e)
	return l.leader.Apply(e).([]event.Result)
}

func (l *retentionLaw) must(t *rapid.T, commands ...event.Command) {
	l.now += event.Time(rapid.IntRange(1, 3).Draw(t, "hours")) * anHour
	for _, r := range l.apply(commands...) {
		if r.Refusal != nil {
			t.Fatalf("%T: %v", commands, r.Refusal)
		}
	}
}

func drawTerm(t *rapid.T) *int64 {
	return rapid.SampledFrom([]*int64{nil, nil, nil, ptr(event.RetainForever), ptr(int64(0)), ptr(int64(20 * anHour))}).Draw(t, "term")
}

func (l *retentionLaw) create(t *rapid.T) {
	l.made++
	r := &keptRun{id: event.RunID(fmt.Sprintf("r%03d", l.made)), retain: drawTerm(t)}
	begin := inThread(r.id)
	for id, pending := range l.model.pending {
		if pending && rapid.Bool().Draw(t, "answers?") {
			begin, r.answers = answers("resolved", id), id
			l.model.pending[id] = false
			break
		}
	}
	l.must(t, event.CreateRun{Run: r.id, Thread: "t", RetainMs: r.retain}, batch(t, r.id, begin))
	l.model.open = append(l.model.open, r)
}

func (l *retentionLaw) end(t *rapid.T) {
	if len(l.model.open) == 0 {
		return
	}
	i := rapid.IntRange(0, len(l.model.open)-1).Draw(t, "which")
	r := l.model.open[i]
	raw := rapid.SampledFrom([]string{finished, failed, "asks"}).Draw(t, "end")
	if _, there := l.model.pending[r.answers]; there && raw == failed {
		l.model.pending[r.answers] = true // the answer came to nothing
	}
	if raw == "asks" {
		r.asks = string("i-" + r.id)
		raw = asks(r.asks)
		l.model.pending[r.asks] = true
	}
	l.must(t, batch(t, r.id, raw))
	r.endedAt = l.now
	l.model.open = slices.Delete(l.model.open, i, i+1)
	l.model.ended = append(l.model.ended, r)
}

func (l *retentionLaw) patch(t *rapid.T) {
	all := slices.Concat(l.model.open, l.model.ended)
	if len(all) == 0 {
		return
	}
	r := rapid.SampledFrom(all).Draw(t, "whose")
	r.retain = drawTerm(t)
	l.must(t, event.PatchRun{Run: r.id, Retain: &event.RetainPatch{Ms: r.retain}})
}

// purge does what a leader does until no run must be purged, and compares the results.
func (l *retentionLaw) purge(t *rapid.T) {
	l.must(t) // time goes on
	l.leader.search.ended.Moved.Store(true)
	limit := rapid.IntRange(1, 4).Draw(t, "at a time")
	for {
		l.leader.flushNow(t)
		l.leader.indexAll(t)
		due, unreadable := l.leader.Overdue(limit)
		if len(unreadable) > 0 {
			t.Fatal(unreadable)
		}
		if len(due) == 0 {
			break
		}
		l.stale = append(l.stale, due...)
		for _, c := range due {
			if r := l.apply(c)[0]; r.Refusal != nil {
				t.Fatalf("%+v was due: %v", c, r.Refusal)
			}
		}
	}
	l.model.purge(l.now)
	l.check(t)
}

func (l *retentionLaw) check(t *rapid.T) {
	for _, m := range []*machine{l.leader, l.other} {
		runs, _, err := m.Runs(context.Background(), event.RunQuery{Limit: 1000})
		if err != nil {
			t.Fatal(err)
		}
		var got []event.RunID
		for _, r := range runs {
			got = append(got, r.RunID)
		}
		slices.Sort(got)
		if want := l.model.ids(); !slices.Equal(got, want) {
			t.Fatalf("there are %v, want %v; %+v", got, want, l.model.by)
		}
	}
}

// index does the upkeep that the law needs. Otherwise the flusher does this when it has time.
func (m *machine) indexAll(t tb) {
	c := newChores(&m.flusher)
	for did := true; did; {
		var err error
		if did, err = c.IndexEnded(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRetentionLaw: for random histories, every node keeps the same runs as a simple model. It does not matter what was
// flushed, restored or proposed twice.
func TestRetentionLaw(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		l := &retentionLaw{leader: open(t, ""), other: open(t, ""), now: 1_700_000_000_000, model: keeper{pending: map[string]bool{}}}
		defer func() { l.leader.close(t); l.other.close(t) }()
		t.Repeat(map[string]func(*rapid.T){
			"create": l.create, "create too": l.create, "end": l.end, "end too": l.end, "patch": l.patch, "purge": l.purge,
			"policy": func(t *rapid.T) {
				l.model.by = event.Retention{
					MaxAgeMs: rapid.SampledFrom([]*int64{nil, nil, ptr(int64(30 * anHour)), ptr(int64(100 * anHour))}).Draw(t, "age"),
					MaxRuns:  rapid.SampledFrom([]*int64{nil, ptr(int64(1)), ptr(int64(3)), ptr(int64(8))}).Draw(t, "runs"),
				}
				l.must(t, event.SetRetention{Retention: l.model.by})
			},
			"flush": func(t *rapid.T) { l.other.flushNow(t) },
			"restore": func(t *rapid.T) { // the other becomes the leader, out of an export
				if rapid.IntRange(0, 3).Draw(t, "really?") > 0 {
					return
				}
				var export bytes.Buffer
				if _, err := l.leader.Export(context.Background(), &export); err != nil {
					t.Fatal(err)
				}
				if err := l.other.Restore(io.NopCloser(&export)); err != nil {
					t.Fatal(err)
				}
				l.leader, l.other = l.other, l.leader
			},
		})
		l.purge(t)
		// All earlier verdicts are proposed again. No other run is purged.
		for _, c := range l.stale {
			if r := l.apply(c)[0]; r.Refusal == nil {
				t.Fatalf("%+v was purged twice", c)
			}
		}
		l.check(t)
		if a, b := l.leader.sums(t), l.other.sums(t); a != b {
			t.Fatalf("the nodes differ: %x, %x", a, b)
		}
	})
}
