package proptest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/tier"
)

// threadModel is a simple version of a thread that ignores speed. It has the runs in the order of their
// creation, including deleted ones, and the state of each interrupt.
type threadModel struct {
	runs    []*threadModelRun
	raised  map[string]*modelInterrupt
	changes []string
	now     event.Time
}

type threadModelRun struct {
	id      event.RunID
	events  int
	ended   bool
	how     string // it has ended
	deleted bool
	resumes []string
}

type modelInterrupt struct {
	by, resumer event.RunID
	cancelled   bool // by the cluster
}

func (i *modelInterrupt) pending() bool { return i.resumer == "" && !i.cancelled }

func (m *threadModel) tell(kind event.ChangeKind, r *threadModelRun) {
	m.changes = append(m.changes, fmt.Sprint(kind, " ", r.id, " ", r.events))
}

// begin creates a run that decides on ids. It returns false if one of them is not pending.
func (m *threadModel) begin(id event.RunID, resumes []string) bool {
	for _, a := range resumes {
		if i := m.raised[a]; i == nil || !i.pending() {
			return false
		}
	}
	r := &threadModelRun{id: id, resumes: resumes}
	m.runs = append(m.runs, r)
	m.tell(event.ChangeCreated, r)
	r.events = 1
	for _, a := range resumes {
		m.raised[a].resumer = id
	}
	return true
}

// end ends a run with an interrupt, with success, or with an error. After an error, the interrupts that it
// resumed are pending again.
func (m *threadModel) end(r *threadModelRun, how string) {
	r.events++
	r.ended, r.how = true, how
	kind := event.ChangeEnded
	switch how {
	case "i", "j":
		kind = event.ChangeWaiting
		m.raised[how] = &modelInterrupt{by: r.id}
	case "fail":
		for _, a := range r.resumes {
			if i := m.raised[a]; i != nil && i.resumer == r.id {
				i.resumer = ""
			}
		}
	}
	m.tell(kind, r)
}

// delete removes a run with its interrupts, and cancels the interrupts that need it. It returns false if an open run
// has the decision on one of those.
func (m *threadModel) delete(r *threadModelRun) bool {
	for _, i := range m.raised {
		if i.resumer != "" && !m.runs[m.position(i.resumer)].ended && m.needs(i, r) {
			return false
		}
	}
	for id, i := range m.raised {
		if i.by == r.id {
			delete(m.raised, id)
		} else if i.pending() && m.needs(i, r) {
			i.cancelled = true
		}
	}
	r.deleted = true
	m.tell(event.ChangeDeleted, r)
	return true
}

// needs reports whether a decision needs a run to learn that the tool of its interrupt may have run.
func (m *threadModel) needs(i *modelInterrupt, r *threadModelRun) bool {
	lostDecision := func(r *threadModelRun) bool { return !r.deleted && r.how == "fail" && len(r.resumes) > 0 }
	completed := func(r *threadModelRun) bool { return !r.deleted && r.how == "ok" }
	switch at, raised := m.position(r.id), m.position(i.by); {
	case at > raised:
		return lostDecision(r)
	case at == raised:
		return slices.ContainsFunc(m.runs[at:m.position(i.resumer)], lostDecision)
	default: // the interrupt can repeat an older one
		return slices.ContainsFunc(m.runs[at:raised], lostDecision) && !slices.ContainsFunc(m.runs[at:raised], completed)
	}
}

func (m *threadModel) position(id event.RunID) int {
	return slices.IndexFunc(m.runs, func(r *threadModelRun) bool { return r.id == id })
}

// threadLaw sends the same commands to a state machine and to the model. log has the input for a second state
// machine.
type threadLaw struct {
	m     *fsm.Machine
	model *threadModel
	log   []*raft.Log
}

func (l *threadLaw) apply(t *rapid.T, commands ...command.Command) []command.Result {
	l.model.now++
	entry := &raft.Log{Index: uint64(len(l.log) + 1), Term: 1, Type: raft.LogCommand,
		Data: command.AppendEntry(nil, command.Entry{Time: l.model.now, Commands: commands})}
	l.log = append(l.log, entry)
	return l.m.Apply(entry).([]command.Result)
}

func (l *threadLaw) begin(t *rapid.T) command.Command {
	id := event.RunID(fmt.Sprint("r", len(l.log), "-", rapid.Uint16().Draw(t, "id")))
	list := ""
	resumes := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"i", "j", "k"}), 0, 2, func(s string) string { return s }).Draw(t, "answers")
	for n, a := range resumes {
		if n > 0 {
			list += ","
		}
		list += fmt.Sprintf(`{"interruptId":%q,"status":"resolved","payload":%q}`, a, id)
	}
	raw := fmt.Sprintf(`{"type":"RUN_STARTED","threadId":"t","input":{"resume":[%s]}}`, list)
	return &command.Append{Run: id, Events: []event.Event{parse(t, raw)}}
}

func (l *threadLaw) beginTwo(t *rapid.T) {
	a, b := l.begin(t), l.begin(t)
	if a.(*command.Append).Run == b.(*command.Append).Run {
		return
	}
	for n, r := range l.apply(t, a, b) { // the second command sees the result of the first
		b := []command.Command{a, b}[n].(*command.Append)
		var resumes []string
		for _, d := range []*event.Dialogue{b.Events[0].Header.Dialogue} {
			for i := 0; d != nil && i < len(d.Decisions); i++ {
				resumes = append(resumes, d.Decisions[i].InterruptID)
			}
		}
		if want := l.model.begin(b.Run, resumes); want != (r.Refusal == nil) {
			t.Fatalf("%s answers %v: %v, want accepted %v", b.Run, resumes, r.Refusal, want)
		}
	}
}

// pick draws a run that is open, or one that has ended and was not deleted.
func (l *threadLaw) pick(t *rapid.T, ended bool) *threadModelRun {
	var some []*threadModelRun
	for _, r := range l.model.runs {
		if r.ended == ended && !r.deleted {
			some = append(some, r)
		}
	}
	if len(some) == 0 {
		t.Skip("no such run")
	}
	return rapid.SampledFrom(some).Draw(t, "run")
}

func (l *threadLaw) end(t *rapid.T) {
	r := l.pick(t, false)
	how := rapid.SampledFrom([]string{"ok", "i", "j", "fail"}).Draw(t, "how")
	raw := `{"type":"RUN_FINISHED"}`
	switch how {
	case "fail":
		raw = `{"type":"RUN_ERROR","message":"m"}`
	case "i", "j":
		raw = fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":%q,"reason":"r"}]}}`, how)
	}
	if res := l.apply(t, &command.Append{Run: r.id, Events: []event.Event{parse(t, raw)}}); res[0].Refusal != nil {
		t.Fatal(res[0].Refusal)
	}
	l.model.end(r, how)
}

// check compares the thread from its start, its interrupts and the changes.
func (l *threadLaw) check(t *rapid.T) {
	var want, got []string
	for n, r := range l.model.runs {
		for o := 1; !r.deleted && o <= r.events; o++ {
			want = append(want, fmt.Sprintf("%s %d.%d", r.id, n, o))
		}
		if !r.ended {
			break
		}
	}
	for at := (event.ThreadCursor{}); ; {
		page, err := l.m.ThreadRecords(context.Background(), "t", at, rapid.IntRange(1, 5).Draw(t, "page"), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		if at = page.Next; len(page.Records) == 0 {
			v, err := l.m.Thread(context.Background(), "t", reads.ThreadQuery{})
			if err != nil || v.Cursor != at {
				t.Fatalf("the stream ends at %v, the view at %v: %v", at, v.Cursor, err)
			}
			l.checkInterrupts(t, v.Interrupts)
			break
		}
		for _, r := range page.Records {
			got = append(got, fmt.Sprintf("%s %s", r.Run, r.Cursor))
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("followed %v, want %v", got, want)
	}
	l.checkChanges(t, l.m)
}

func (l *threadLaw) checkInterrupts(t *rapid.T, got []event.Interrupt) {
	if len(got) != len(l.model.raised) {
		t.Fatalf("%+v, want %+v", got, l.model.raised)
	}
	for _, i := range got {
		want := l.model.raised[i.InterruptID]
		if want == nil || i.RunID != want.by || i.ByRunID != want.resumer || (i.Status == event.InterruptPending) != want.pending() {
			t.Fatalf("%+v, want %+v", i, want)
		}
	}
}

func (l *threadLaw) checkChanges(t *rapid.T, m *fsm.Machine) {
	page, err := m.Changes(context.Background(), 0, 10_000)
	if err != nil {
		t.Fatal(err)
	}
	var changes []string
	for _, c := range page.Changes {
		changes = append(changes, fmt.Sprint(c.Change, " ", c.RunID, " ", c.Tail))
	}
	if !slices.Equal(changes, l.model.changes) {
		t.Fatalf("changes %v, want %v", changes, l.model.changes)
	}
}

func memory(t *rapid.T) *fsm.Machine {
	m, err := fsm.Open(fsm.Config{InMemory: true, FlushInterval: time.Hour, Fatal: func(err error) { panic(err) }})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// replay: a node that applies the log again has the same state, and so has a node that is restored from an
// export.
func (l *threadLaw) replay(t *rapid.T) {
	ctx := context.Background()
	again, restored := memory(t), memory(t)
	defer again.Close()
	defer restored.Close()
	for _, entry := range l.log {
		again.Apply(entry)
	}
	var export bytes.Buffer
	if _, err := l.m.Export(ctx, &export); err != nil {
		t.Fatal(err)
	}
	if err := restored.Restore(io.NopCloser(&export)); err != nil {
		t.Fatal(err)
	}
	_, hash := l.m.StateHash()
	digest, err := l.m.Digest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]*fsm.Machine{"replayed": again, "restored": restored} {
		_, h := m.StateHash()
		d, err := m.Digest(ctx)
		if err != nil || h != hash || d != digest {
			t.Fatalf("%s: hash %x, digest %x, want %x and %x: %v", name, h, d, hash, digest, err)
		}
		l.checkChanges(t, m)
	}
}

// TestThreadLaw: for any operations on a thread's runs, and with flushes at any time, the runs are numbered
// without gaps, and a reader gets each run once. An interrupt has at most one decision at a time. The changes
// depend only on the log.
func TestThreadLaw(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		l := &threadLaw{m: memory(t), model: &threadModel{raised: map[string]*modelInterrupt{}}}
		defer l.m.Close()
		l.apply(t, command.RaiseLevel{Level: event.LevelCurrent})
		t.Repeat(map[string]func(*rapid.T){
			"begin two": l.beginTwo,
			"end":       l.end,
			"delete": func(t *rapid.T) {
				r := l.pick(t, true)
				if refusal := l.apply(t, command.DeleteRun{Run: r.id})[0].Refusal; (refusal == nil) != l.model.delete(r) {
					t.Fatalf("deleting %s gets %v", r.id, refusal)
				}
			},
			"flush": func(t *rapid.T) {
				if err := l.m.Flush(context.Background()); err != nil {
					t.Fatal(err)
				}
			},
			"": l.check,
		})
		l.replay(t)
	})
}
