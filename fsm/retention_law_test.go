package fsm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// keptRun is a run in the simple model of retention. A run with the status waiting has raised one interrupt.
type keptRun struct {
	id        event.RunID
	status    event.Status
	endedAt   event.Time
	retain    *int64
	resumes   *keptRun // the run whose interrupt it resumes
	resumedBy *keptRun // the run that resumes its interrupt
}

func (r *keptRun) open() bool           { return r.status == event.StatusRunning }
func (r *keptRun) completed() bool      { return r.status == event.StatusCompleted }
func (r *keptRun) pending() bool        { return r.status == event.StatusWaiting && r.resumedBy == nil }
func (r *keptRun) isBeingResumed() bool { return r.resumedBy != nil && r.resumedBy.open() }
func (r *keptRun) lostDecision() bool   { return r.status == event.StatusFailed && r.resumes != nil }

// keeper is the simple model: the existing runs of one thread, in the order of their creation.
type keeper struct {
	by   event.Retention
	runs []*keptRun
}

func (k *keeper) those(keep func(*keptRun) bool) []*keptRun {
	return slices.DeleteFunc(slices.Clone(k.runs), func(r *keptRun) bool { return !keep(r) })
}

// due returns the runs that can be purged now, according to docs/reference/retention.md.
func (k *keeper) due(now event.Time) []event.RunID {
	return idsOfKept(k.those(func(r *keptRun) bool {
		keepMs := cmp.Or(r.retain, k.by.MaxAgeMs)
		old := keepMs != nil && *keepMs != event.RetainForever && r.endedAt+event.Time(*keepMs) <= now
		newer := k.those(func(o *keptRun) bool { return o.retain == nil && o.endedAt > r.endedAt })
		surplus := r.retain == nil && k.by.MaxRuns != nil && len(newer) >= int(*k.by.MaxRuns)
		return !r.open() && (old || surplus && !r.pending()) && !r.isBeingResumed() && !k.isEvidence(r) && !k.hasFirstInput(r)
	}))
}

// hasFirstInput reports whether a run has begun the work of another one that is not finished.
func (k *keeper) hasFirstInput(r *keptRun) bool {
	return slices.ContainsFunc(k.runs, func(later *keptRun) bool {
		first := later
		for first.resumes != nil {
			first = first.resumes
		}
		return first == r && later != r && (later.open() || later.pending())
	})
}

// isEvidence reports whether another run's interrupt needs a run, because the tool of that interrupt may have run.
func (k *keeper) isEvidence(r *keptRun) bool {
	at := slices.Index(k.runs, r)
	for i, interrupted := range k.runs {
		switch {
		case !interrupted.pending() && !interrupted.isBeingResumed():
		case i < at && r.lostDecision():
			return true
		case i > at && slices.ContainsFunc(k.runs[at:i], (*keptRun).lostDecision) && !slices.ContainsFunc(k.runs[at:i], (*keptRun).completed):
			return true // the interrupt can repeat an older one
		}
	}
	return false
}

func idsOfKept(runs []*keptRun) (ids []event.RunID) {
	for _, r := range runs {
		ids = append(ids, r.id)
	}
	return ids
}

// retentionLaw runs a leader, a node that only applies entries, and the model.
type retentionLaw struct {
	leader, other *machine
	index         uint64
	now           event.Time
	model         keeper
	made          int
	stale         []command.Command // verdicts of before
}

const anHour = 3_600_000

// apply applies an entry on both nodes.
func (l *retentionLaw) apply(commands ...command.Command) []command.Result {
	l.index++
	e := &raft.Log{Index: l.index, Term: 1, Type: raft.LogCommand, Data: command.AppendEntry(nil, command.Entry{Time: l.now, Commands: commands})}
	l.other.Apply(e)
	return l.leader.Apply(e).([]command.Result)
}

func (l *retentionLaw) must(t *rapid.T, commands ...command.Command) {
	l.now += event.Time(rapid.IntRange(1, 3).Draw(t, "hours")) * anHour
	for _, r := range l.apply(commands...) {
		if r.Refusal != nil {
			t.Fatalf("%T: %v", commands, r.Refusal)
		}
	}
}

func drawTerm(t *rapid.T) *int64 {
	return rapid.SampledFrom([]*int64{nil, nil, nil, new(event.RetainForever), new(int64(0)), new(int64(20 * anHour))}).Draw(t, "term")
}

func (l *retentionLaw) create(t *rapid.T) {
	l.made++
	r := &keptRun{id: event.RunID(fmt.Sprintf("r%03d", l.made)), status: event.StatusRunning, retain: drawTerm(t)}
	begin := inThread(r.id)
	if r.resumes = rapid.SampledFrom(append(l.model.those((*keptRun).pending), nil)).Draw(t, "answers"); r.resumes != nil {
		begin, r.resumes.resumedBy = resumingStart("resolved", string(r.resumes.id)), r
	}
	l.must(t, command.CreateRun{Run: r.id, Thread: "t", RetainMs: r.retain}, batch(t, r.id, begin))
	if r.resumes != nil {
		r.retain = cmp.Or(r.retain, r.resumes.retain)
	}
	l.model.runs = append(l.model.runs, r)
}

func (l *retentionLaw) end(t *rapid.T) {
	if len(l.model.those((*keptRun).open)) == 0 {
		l.create(t)
	}
	r := rapid.SampledFrom(l.model.those((*keptRun).open)).Draw(t, "which")
	ends := map[event.Status]string{event.StatusCompleted: finished, event.StatusFailed: failed, event.StatusWaiting: interruptedEnd(string(r.id))}
	r.status = rapid.SampledFrom(slices.Sorted(maps.Keys(ends))).Draw(t, "end")
	l.must(t, batch(t, r.id, ends[r.status]))
	if r.endedAt = l.now; r.lostDecision() {
		r.resumes.resumedBy = nil
	}
}

func (l *retentionLaw) patch(t *rapid.T) {
	if len(l.model.runs) == 0 {
		return
	}
	r := rapid.SampledFrom(l.model.runs).Draw(t, "whose")
	r.retain = drawTerm(t)
	l.must(t, command.PatchRun{Run: r.id, Retain: &command.RetainPatch{Ms: r.retain}})
}

// purge does what a leader does until it finds no run. One purge can change whether another run is needed, so the model decides
// each verdict twice: when the leader finds it, and when Apply gets it.
func (l *retentionLaw) purge(t *rapid.T) {
	l.must(t) // time goes on
	for limit := rapid.IntRange(1, 4).Draw(t, "at a time"); ; {
		l.leader.flushNow(t)
		l.leader.indexAll(t)
		l.leader.flusher.ended.Moved.Store(true) // as after some seconds: the search looks again at the runs that have stayed
		found := 0
		for n := l.purgeSome(t, limit); n > 0; n = l.purgeSome(t, limit) {
			found += n
		}
		if found == 0 {
			break
		}
	}
	if due := l.model.due(l.now); len(due) > 0 {
		t.Fatalf("the leader does not find %v", due)
	}
	l.check(t)
}

// purgeSome applies the verdicts of one search, and returns their number.
func (l *retentionLaw) purgeSome(t *rapid.T, limit int) int {
	l.leader.flushNow(t)
	verdicts, unreadable := l.leader.Overdue(limit)
	if len(unreadable) > 0 {
		t.Fatal(unreadable)
	}
	due := l.model.due(l.now)
	for _, c := range verdicts {
		id := c.(command.PurgeRun).Run
		stillDue := slices.Contains(l.model.due(l.now), id)
		if refusal := l.apply(c)[0].Refusal; !slices.Contains(due, id) || stillDue != (refusal == nil) {
			t.Fatalf("%+v gets %v; %v were due, and now %v are", c, refusal, due, l.model.due(l.now))
		}
		if stillDue {
			l.model.runs, l.stale = l.model.those(func(r *keptRun) bool { return r.id != id }), append(l.stale, c)
		}
	}
	return len(verdicts)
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
		if want := idsOfKept(l.model.runs); !slices.Equal(got, want) {
			t.Fatalf("there are %v, want %v; %+v", got, want, l.model.by)
		}
	}
}

// index does the upkeep that the law needs. Otherwise the flusher does this when it has time.
func (m *machine) indexAll(t tb) {
	c := newMaintenance(&m.flusher)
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
	tier.Large(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		l := &retentionLaw{leader: open(t, ""), other: open(t, ""), now: 1_700_000_000_000}
		defer func() { l.leader.close(t); l.other.close(t) }()
		l.apply(command.RaiseLevel{Level: event.LevelCurrent})
		t.Repeat(map[string]func(*rapid.T){
			"create": l.create, "create too": l.create, "end": l.end, "end too": l.end, "patch": l.patch, "purge": l.purge,
			"policy": func(t *rapid.T) {
				l.model.by = event.Retention{
					MaxAgeMs: rapid.SampledFrom([]*int64{nil, nil, new(int64(30 * anHour)), new(int64(100 * anHour))}).Draw(t, "age"),
					MaxRuns:  rapid.SampledFrom([]*int64{nil, new(int64(1)), new(int64(3)), new(int64(8))}).Draw(t, "runs"),
				}
				l.must(t, command.SetRetention{Retention: l.model.by})
			},
			"flush": func(t *rapid.T) { l.other.flushNow(t) },
			"restore": func(t *rapid.T) { // the other becomes the leader, out of an export
				if rapid.IntRange(0, 3).Draw(t, "really?") > 0 {
					return
				}
				l.other.restoreFrom(t, l.leader)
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
