package fsm

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/test/tier"
)

var (
	lawRuns  = []event.RunID{"r1", "r2", "r3", "r4", "r5", "r6"}
	lawForks = []event.StreamName{"f1", "f2"}
)

// archiveLaw is a cluster with an archive, and a machine that gets the same commands without those of the archive.
type archiveLaw struct {
	packs    *packsInMemory
	leader   *machine
	follower *machine
	plain    *machine
	uploaded *command.ArchiveRuns // not committed yet
}

// TestArchiveChangesNoResult: whatever is archived, dropped, rewritten or restored, all commands and all reads have the
// same results as without an archive, and the nodes have the same state.
func TestArchiveChangesNoResult(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	// A read adds the time since its machine's last entry to the log's clock. On the real clock, a stream could expire for one
	// machine and not yet for another.
	rapid.Check(t, func(t *rapid.T) { rapid.SyncTest(t, checkArchiveLaw) })
}

func checkArchiveLaw(t *rapid.T) {
	packs := newPacksInMemory()
	l := archiveLaw{packs: packs, leader: openWith(t, "", packs), follower: openWith(t, "", packs), plain: open(t, "")}
	defer func() { l.leader.close(t); l.follower.close(t); l.plain.close(t) }()
	l.do(t, command.LeaderStart{Term: 1, ClusterID: "c"}, command.RaiseLevel{Level: event.LevelCurrent})
	l.do(t, rapid.SliceOfN(rapid.Custom(genArchivedCommand), 0, 4).Draw(t, "before the archive")...)
	l.doArchive(t, command.SetArchive{Enabled: new(true), KeepLocalMs: new(int64(0))})
	for range rapid.IntRange(4, 16).Draw(t, "steps") {
		l.do(t, rapid.SliceOfN(rapid.Custom(genArchivedCommand), 1, 3).Draw(t, "commands")...)
		l.step(t)
	}
	l.compare(t, l.leader, l.follower)
	if a, b := l.leader.sums(t), l.follower.sums(t); a != b {
		t.Fatalf("the nodes differ: %x, %x", a, b)
	}
	l.compareBackup(t)
}

func genArchivedCommand(t *rapid.T) command.Command {
	run := rapid.SampledFrom(lawRuns).Draw(t, "run")
	fork := rapid.SampledFrom(lawForks).Draw(t, "fork")
	a := batch(t, run, rapid.SampledFrom([]string{`{"type":"RUN_STARTED","threadId":"t"}`, resumingStart("resolved", "i")}).Draw(t, "start"),
		said(string(run), "text"), `{"type":"RAW","source":"runlog.record","event":{"step":"s"}}`)
	a.Producer = &event.Producer{ID: "p"}
	end := rapid.SampledFrom([]string{finished, failed, interruptedEnd("i")}).Draw(t, "end")
	switch rapid.IntRange(0, 14).Draw(t, "kind") {
	case 0:
		return rapid.SampledFrom([]command.Command{
			genStreamCommand(t), command.CreateRun{Run: run, Thread: "t", Holder: "h", LeaseMs: 1000}, command.CancelRun{Run: run},
			command.AcquireLease{Run: run, Holder: "g", LeaseMs: 1000}, command.ExpireRun{Run: run, Epoch: 1, MaxBytes: 1 << 20},
		}).Draw(t, "other command")
	case 1:
		return a
	case 2:
		return batch(t, run, end)
	case 3:
		return command.DeleteRun{Run: run}
	case 4:
		return command.PatchRun{Run: run, Patch: []byte(`{"a":1}`), Retain: &command.RetainPatch{Ms: new(int64(0))}}
	case 5:
		return command.PurgeRun{Run: run}
	case 6, 7:
		return &command.CreateStream{Name: fork, Fork: &command.Fork{Source: event.StreamName(run), OfRun: true}, Messages: [][]byte{[]byte("1")}}
	case 8, 9:
		return rapid.SampledFrom([]command.Command{command.DeleteStream{Name: fork}, &command.CreateStream{Name: "f2", Fork: &command.Fork{Source: "f1"}}}).Draw(t, "stream")
	}
	a.Events = append(a.Events, ev(t, end))
	return a
}

// do applies commands on all machines. Apply must not use the bucket.
func (l *archiveLaw) do(t *rapid.T, commands ...command.Command) {
	l.packs.reset(nil)
	want := l.plain.do(t, commands...)
	for _, m := range []*machine{l.leader, l.follower} {
		for i, r := range m.do(t, commands...) {
			if got, want := command.AppendResult(nil, r), command.AppendResult(nil, want[i]); !bytes.Equal(got, want) {
				t.Fatalf("%T: got %q, want %q", commands[i], got, want)
			}
		}
	}
	if l.packs.requests > 0 {
		t.Fatal("Apply has read the bucket")
	}
}

func (l *archiveLaw) doArchive(t *rapid.T, c command.Command) {
	l.plain.do(t)
	l.leader.do(t, c)
	l.follower.do(t, c)
}

func (l *archiveLaw) step(t *rapid.T) {
	if l.uploaded != nil {
		l.doArchive(t, l.uploaded)
		l.uploaded = nil
	}
	node := rapid.SampledFrom([]*machine{l.leader, l.follower}).Draw(t, "node")
	switch rapid.SampledFrom([]string{"pack", "drop", "rewrite", "pack", "drop", "forget", "chores", "snapshot", "new leader", "compare"}).Draw(t, "step") {
	case "pack":
		waiting := l.leader.waiting(t)
		if n := l.leader.Archive().WaitingRuns; uint64(len(waiting)) != n {
			t.Fatalf("%d runs wait, the count is %d", len(waiting), n)
		}
		l.uploaded = l.leader.upload(t, waiting)
	case "drop":
		node.dropCopies(t)
	case "rewrite":
		if all := l.leader.allPacks(t); len(all) > 0 {
			runs := l.leader.runsOf(t, rapid.SampledFrom(all).Draw(t, "pack").ID)
			l.uploaded = l.leader.upload(t, runs[min(len(runs), rapid.IntRange(0, 1).Draw(t, "left out")):])
		}
	case "forget":
		c := new(command.ForgetPacks)
		for _, p := range l.leader.allPacks(t) {
			if c.Packs = append(c.Packs, p.ID); p.RetiredAt > 0 {
				delete(l.packs.objects, p.ID)
			}
		}
		l.doArchive(t, c)
	case "chores":
		node.doMaintenance(t)
	case "snapshot":
		l.follower.restoreFrom(t, l.leader)
	case "new leader":
		l.leader, l.follower = l.follower, l.leader
		l.do(t, rapid.SampledFrom([]command.Command{command.LeaderStart{Term: l.leader.LeaderTerm() + 1}, command.Refound{ClusterID: fmt.Sprint("c", l.leader.Applied())}}).Draw(t, "start"))
	case "compare":
		l.compare(t, node)
	}
}

func (l *archiveLaw) compare(t *rapid.T, machines ...*machine) {
	want := allReadResults(l.plain)
	for _, m := range machines {
		for i, got := range allReadResults(m) {
			if got != want[i] {
				t.Fatalf("got  %s\nwant %s", got, want[i])
			}
		}
		m.flushNow(t)
		if _, err := m.state.Store.Prove(func(int) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
}

// compareBackup checks that a backup has everything without the bucket. It replaces the follower's state.
func (l *archiveLaw) compareBackup(t *rapid.T) {
	var backup bytes.Buffer
	if err := l.leader.Backup(context.Background(), &backup); err != nil {
		t.Fatal(err)
	}
	export := backup.Bytes()[bytes.Index(backup.Bytes(), []byte("RUNLOGX1")) : backup.Len()-24]
	if err := l.follower.Restore(io.NopCloser(bytes.NewReader(export))); err != nil {
		t.Fatal(err)
	}
	clear(l.packs.objects)
	l.packs.reset(nil)
	l.compare(t, l.follower)
}

// allReadResults returns the results of all kinds of reads, as text.
func allReadResults(m *machine) (all []string) {
	ctx := context.Background()
	add := func(results ...any) { all = append(all, fmt.Sprint("read ", len(all), ": ", asText(results...))) }
	for _, run := range lawRuns {
		add(m.Run(ctx, run))
		add(m.RunAt(ctx, run, 2))
		add(m.Records(ctx, run, 1, 2, 1<<20))
		add(m.StepRecords(ctx, run, 0, 10, 1<<20))
		for _, scope := range []event.Scope{event.ScopeRun, event.ScopeThread, event.ScopeBranch} {
			add(m.transcriptOf(ctx, run, scope))
		}
	}
	add(m.Runs(ctx, event.RunQuery{Summary: true}))
	add(m.ThreadRecords(ctx, "t", event.ThreadCursor{}, 100, 1<<20))
	add(m.ThreadStepRecords(ctx, "t", event.ThreadCursor{}, 100, 1<<20))
	view, err := m.Thread(ctx, "t", reads.ThreadQuery{})
	add(view, err)
	transcript, release, err := m.ThreadTranscript(ctx, "t", view.Cursor)
	if add(err); err == nil {
		add(string(transcript.AppendJSON(nil)))
		release()
	}
	for _, fork := range slices.Concat(lawForks, streamNames) {
		add(m.Messages(ctx, fork, 0, 100, 1<<20))
	}
	return all
}
