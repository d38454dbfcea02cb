package fsm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// leased creates a run with holder h and epoch 1, with an open text and an open call.
func leased(t *testing.T, m *machine, takeoverMs int64) {
	t.Helper()
	m.do(t, command.CreateRun{Run: "r", Thread: "t", Holder: "h", LeaseMs: 1500, TakeoverMs: &takeoverMs, Started: new(ev(t, started)), Grammar: event.GrammarStrict})
	a := batch(t, "r", `{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"n"}`,
		`{"type":"TOOL_CALL_START","toolCallId":"d","toolCallName":"n"}`, `{"type":"TOOL_CALL_END","toolCallId":"d"}`, `{"type":"TOOL_CALL_RESULT","toolCallId":"d","messageId":"x","content":"y"}`)
	a.Epoch = new(event.Epoch(1))
	if r := m.do(t, a)[0]; r.Refusal != nil {
		t.Fatal(r.Refusal)
	}
}

func appendAt(t *testing.T, m *machine, epoch event.Epoch, raws ...string) command.Result {
	t.Helper()
	a := batch(t, "r", raws...)
	a.Epoch = &epoch
	return m.do(t, a)[0]
}

func runState(t *testing.T, m *machine) event.Run {
	t.Helper()
	r, err := m.Run(context.Background(), "r")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestExpireRun: one entry closes what is open and ends the run, and this happens only once.
// Completed calls are not changed.
func TestExpireRun(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	leased(t, m, 0)
	expire := command.ExpireRun{Run: "r", Epoch: 1, Tail: 6, MaxBytes: 4096}
	for _, stale := range []command.ExpireRun{
		{Run: "r", Epoch: 0, Tail: 6, MaxBytes: 4096}, {Run: "r", Epoch: 2, Tail: 6, MaxBytes: 4096}, {Run: "r", Epoch: 1, Tail: 5, MaxBytes: 4096},
		{Run: "r", Epoch: 1, Tail: 6, MaxBytes: 10}, {Run: "nobody", MaxBytes: 4096},
	} {
		if r := m.do(t, stale)[0]; !errors.Is(r.Refusal, event.ErrStaleVerdict) {
			t.Fatalf("%+v: %+v", stale, r)
		}
	}
	if r := m.do(t, expire)[0]; r.Refusal != nil || r.Appended.FirstOffset != 6 || r.Appended.Tail != 10 {
		t.Fatalf("%+v", r)
	}
	got := strings.Join(m.raws(t, "r", 6), "\n")
	for _, want := range []string{`"TEXT_MESSAGE_END","messageId":"m"`, `"TOOL_CALL_END","toolCallId":"c"`, `"messageId":"c-result"`, `"code":"host_lost"`} {
		if strings.Count(got, want) != 1 {
			t.Fatalf("%s not once in\n%s", want, got)
		}
	}
	if run := runState(t, m); run.Status != event.StatusLost || *run.TerminalOffset != 9 || run.Error.Code != event.CodeHostLost {
		t.Fatalf("%+v", run)
	}
	if r := m.do(t, expire)[0]; !errors.Is(r.Refusal, event.ErrStaleVerdict) {
		t.Fatalf("a second sweep: %+v", r)
	}
	if r := appendAt(t, m, 1, `{"type":"RUN_FINISHED"}`); !errors.Is(r.Refusal, event.ErrRunEnded) {
		t.Fatalf("the host's own end: %+v", r)
	}
	if r := m.do(t, command.AcquireLease{Run: "r", Holder: "g"})[0]; !errors.Is(r.Refusal, event.ErrRunEnded) {
		t.Fatalf("acquired after the end: %+v", r)
	}
}

// TestExpireRunWithoutEvents: a run without events is open and ends like any other run.
func TestExpireRunWithoutEvents(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	m.do(t, command.CreateRun{Run: "r", Thread: "t", Holder: "h", Grammar: event.GrammarStrict})
	m.do(t, command.ExpireRun{Run: "r", Epoch: 1, MaxBytes: 4096})
	if got := m.raws(t, "r", 0); len(got) != 2 || !strings.Contains(got[0], "RUN_STARTED") || !strings.Contains(got[1], "host_lost") {
		t.Fatalf("%q", got)
	}
}

// TestFencing: after an acquisition, nothing can be written with the old epoch.
func TestFencing(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	leased(t, m, 60_000)
	if r := m.do(t, command.AcquireLease{Run: "r", Holder: "g", LeaseMs: 1500})[0]; !errors.Is(r.Refusal, event.ErrLeaseHeld) {
		t.Fatalf("taken while held: %+v", r)
	}
	if r := m.do(t, command.ExpireLease{Run: "r", Epoch: 1, Tail: 6})[0]; r.Refusal != nil || runState(t, m).Lease.State != event.LeaseStateLapsed {
		t.Fatalf("%+v", r)
	}
	if r := appendAt(t, m, 1, custom(1)); r.Refusal != nil || runState(t, m).Lease.State != event.LeaseStateHeld {
		t.Fatalf("the lapsed holder goes on: %+v", r)
	}
	m.do(t, command.ExpireLease{Run: "r", Epoch: 1, Tail: 7})
	if r := m.do(t, command.ReviveLease{Run: "r", Epoch: 1})[0]; r.Refusal != nil || runState(t, m).Lease.State != event.LeaseStateHeld {
		t.Fatalf("a late renewal: %+v", r)
	}
	m.do(t, command.ExpireLease{Run: "r", Epoch: 1, Tail: 7})
	taken := m.do(t, command.AcquireLease{Run: "r", Holder: "g", LeaseMs: 1500})[0]
	if taken.Refusal != nil || taken.Run.Epoch != 2 || taken.Run.Tail != 7 {
		t.Fatalf("%+v", taken)
	}
	old := event.Epoch(1)
	retry := batch(t, "r", custom(1))
	retry.Epoch, retry.Producer = &old, &event.Producer{ID: "p"}
	for what, c := range map[string]command.Command{
		"event": retry, "metadata": command.PatchRun{Run: "r", Epoch: &old, Patch: []byte(`{}`)},
		"revive": command.ReviveLease{Run: "r", Epoch: 1}, "release": command.ReleaseLease{Run: "r", Epoch: 1},
		"delayed steal": command.AcquireLease{Run: "r", Holder: "h", IfEpoch: &old, Steal: true},
	} {
		if r := m.do(t, c)[0]; !errors.Is(r.Refusal, event.ErrFenced) {
			t.Errorf("%s by the old epoch: %+v", what, r)
		}
	}
	if r := appendAt(t, m, 1, `{"type":"RUN_ERROR","message":"m"}`); !errors.Is(r.Refusal, event.ErrFenced) {
		t.Errorf("an end by the old epoch: %+v", r)
	}
	now := event.Epoch(2)
	stolen := command.AcquireLease{Run: "r", Holder: "h", IfEpoch: &now, Steal: true, Key: command.HashKey("lease", "s")}
	for range 2 { // a steal repeated with its key gets the same epoch
		if r := m.do(t, stolen)[0]; r.Refusal != nil || r.Run.Epoch != 3 {
			t.Fatalf("%+v", r)
		}
	}
}

func TestRelease(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	var views []command.LeaseView
	m.OnLease(func(_ uint64, v []command.LeaseView) { views = append(views, v...) })
	leased(t, m, 0)
	for range 2 {
		if r := m.do(t, command.ReleaseLease{Run: "r", Epoch: 1})[0]; r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	if v := views[len(views)-1]; v.State != event.LeaseStateReleased || *v.TakeoverMs != command.DefaultReleaseWindowMs {
		t.Fatalf("%+v", v)
	}
	if runs, err := m.HolderRuns("h"); err != nil || len(runs) != 0 {
		t.Fatalf("%+v, %v", runs, err)
	}
	if r := m.do(t, command.AcquireLease{Run: "r", Holder: "g"})[0]; r.Refusal != nil || *views[len(views)-1].TakeoverMs != 0 {
		t.Fatalf("%+v, %+v", r, views[len(views)-1])
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	leased(t, m, 0)
	if r := m.do(t, command.EnforceCancel{Run: "r", Epoch: 1, Tail: 6, MaxBytes: 4096})[0]; !errors.Is(r.Refusal, event.ErrStaleVerdict) {
		t.Fatalf("enforced without a cancel: %+v", r)
	}
	m.do(t, command.CancelRun{Run: "r", WithinMs: 100})
	if r := appendAt(t, m, 1, custom(1)); !r.Appended.CancelRequested {
		t.Fatalf("the holder is not told: %+v", r)
	}
	if r := m.do(t, command.EnforceCancel{Run: "r", Epoch: 2, Tail: 7, MaxBytes: 4096})[0]; !errors.Is(r.Refusal, event.ErrStaleVerdict) {
		t.Fatalf("enforced at another epoch: %+v", r)
	}
	if r := m.do(t, command.EnforceCancel{Run: "r", Epoch: 1, Tail: 2, MaxBytes: 4096})[0]; r.Refusal != nil { // the tail moved on
		t.Fatal(r.Refusal)
	}
	if run := runState(t, m); run.Status != event.StatusCancelled || string(run.Outcome) != `{"type":"cancelled"}` {
		t.Fatalf("%+v", run)
	}
	if r := m.do(t, command.CancelRun{Run: "r"})[0]; !errors.Is(r.Refusal, event.ErrRunEnded) {
		t.Fatalf("%+v", r)
	}
}

func TestLocks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	take := func(name event.LockName, h event.HolderID, key string) command.Result {
		c := command.AcquireLock{Name: name, Holder: h, LeaseMs: 1500}
		if key != "" {
			c.Key = command.HashKey("lock", key)
		}
		return m.do(t, c)[0]
	}
	if r := take("l", "h", "k"); r.LockEpoch != 1 {
		t.Fatalf("%+v", r)
	}
	if r := take("l", "h", "k"); r.LockEpoch != 1 {
		t.Fatalf("repeated: %+v", r)
	}
	if r := take("l", "g", ""); !errors.Is(r.Refusal, event.ErrLeaseHeld) {
		t.Fatalf("held: %+v", r)
	}
	if r := take("other", "g", ""); r.LockEpoch != 2 {
		t.Fatalf("%+v", r)
	}
	m.flushNow(t)
	m.close(t)
	m = open(t, dir)
	defer m.close(t)
	if v, ok := m.Lock("l"); !ok || v.Epoch != 1 || v.Holder != "h" {
		t.Fatalf("after a restart: %+v, %v", v, ok)
	}
	if r := m.do(t, command.ReleaseLock{Name: "l", Epoch: 2})[0]; !errors.Is(r.Refusal, event.ErrFenced) {
		t.Fatalf("%+v", r)
	}
	if r := m.do(t, command.ReleaseLock{Name: "l", Epoch: 1})[0]; r.Refusal != nil {
		t.Fatalf("%+v", r)
	}
	if r := take("l", "g", ""); r.LockEpoch != 3 {
		t.Fatalf("an epoch was given twice: %+v", r)
	}
	if r := m.do(t, command.ExpireLock{Name: "l", Epoch: 1})[0]; !errors.Is(r.Refusal, event.ErrStaleVerdict) {
		t.Fatalf("%+v", r)
	}
	if views, bad := m.Leases(); len(views) != 2 || len(bad) != 0 {
		t.Fatal(fmt.Sprint(views, bad))
	}
}

// TestRepeatedCreationChangesNothing acquires a run's lease by creating the run, twice with the same key. The result
// must not depend on the time of a node's last flush.
func TestRepeatedCreationChangesNothing(t *testing.T) {
	t.Parallel()
	window, key := int64(60_000), event.IdempotencyKey{1}
	again := command.CreateRun{Run: "r", Thread: "t", Holder: "h", LeaseMs: 1500, TakeoverMs: &window, Key: key}
	var hashes []uint64
	for _, flushed := range []bool{false, true} {
		m := open(t, t.TempDir())
		m.do(t, command.CreateRun{Run: "r", Thread: "t"})
		m.do(t, again)
		if flushed {
			if err := m.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if r := m.do(t, again)[0]; r.Refusal != nil || r.Run.Epoch != 1 {
			t.Fatalf("%+v", r)
		}
		_, hash := m.StateHash()
		hashes = append(hashes, hash)
		m.close(t)
	}
	if hashes[0] != hashes[1] {
		t.Errorf("the state hash depends on when a node flushed: %x", hashes)
	}
}
