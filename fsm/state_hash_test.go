package fsm

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/frames"
	"github.com/runlog/runlog/internal/test/workload"
)

// TestStateHashIsStable checks what each command adds to the state hash. In a rolling upgrade, nodes with different
// builds compare their hashes, and a node that differs from the majority stops. So for existing commands and fields,
// the hash must never change. Only a new command, or a field that nobody sets yet, can add to it. Therefore lines are
// added to the file by hand and never changed.
func TestStateHashIsStable(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("testdata/statehash.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSpace(string(b)), "\n")
	m := open(t, t.TempDir())
	defer m.close(t)
	for i, step := range hashedSteps(t) {
		if r := m.do(t, step)[0]; r.Refusal != nil {
			t.Fatalf("%T: %v", step, r.Refusal)
		}
		_, hash := m.StateHash()
		// The lines of the file never change, and they name each type with the qualifier "event".
		got := strings.Replace(fmt.Sprintf("%016x %T", hash, step), "command.", "event.", 1)
		if i >= len(want) {
			t.Errorf("missing in testdata/statehash.txt: %s", got)
		} else if got != want[i] {
			t.Errorf("step %d: %s, was %s", i, got, want[i])
		}
	}
}

// chainOfQ is the chain of the run q in hashedSteps.
const chainOfQ = 0xb3cfd2ed0b9119d3

// hashedSteps is a history in which every command changes something. Step n is log entry n, starting at 1.
func hashedSteps(t *testing.T) []command.Command {
	window, epoch, ttl := int64(0), event.Epoch(1), int64(60)
	held := func(raws ...string) *command.Append {
		a := batch(t, "r", raws...)
		a.Epoch, a.Producer = &epoch, &event.Producer{ID: "p"}
		return a
	}
	create := func(run event.RunID) command.Command {
		return command.CreateRun{Run: run, Thread: "t", Parent: "p", Grammar: event.GrammarStrict, Started: new(ev(t, started)),
			Holder: "h", LeaseMs: 1500, TakeoverMs: &window, Metadata: []byte(`{"a":1}`)}
	}
	steps := []command.Command{
		command.LeaderStart{Term: 1, ClusterID: "c"},
		command.RaiseLevel{Level: command.LevelMembers},
		command.SetMember{ID: "n1", DirID: "d", HTTP: "h", Voter: true},
		command.DropMember{ID: "n1"},
		create("r"),
		held(`{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"n"}`),
		command.PatchRun{Run: "r", Patch: []byte(`{"a":null,"b":2}`)},
		command.ReleaseLease{Run: "r", Epoch: 1, TakeoverMs: new(int64(60_000))},
		command.AcquireLease{Run: "r", Holder: "g", LeaseMs: 2000},
		command.ExpireLease{Run: "r", Epoch: 2, Tail: 3},
		command.ReviveLease{Run: "r", Epoch: 2, LeaseMs: 3000},
		command.ExpireRun{Run: "r", Epoch: 2, Tail: 3, MaxBytes: 4096},
		create("q"),
		command.CancelRun{Run: "q", Reason: "user", WithinMs: 10},
		command.EnforceCancel{Run: "q", Epoch: 1, Tail: 1, MaxBytes: 4096},
		command.DeleteRun{Run: "r"},
		batch(t, "s", `{"type":"RUN_STARTED","threadId":"u"}`, interruptedEnd("i")),
		command.DeleteThread{Thread: "u"},
		command.AcquireLock{Name: "l", Holder: "h", LeaseMs: 1000},
		command.ExpireLock{Name: "l", Epoch: 1},
		command.AcquireLock{Name: "l", Holder: "h", LeaseMs: 1000},
		command.ReleaseLock{Name: "l", Epoch: 2},
		&command.CreateStream{Name: "a", ContentType: "text/plain", TTLSeconds: &ttl, Messages: [][]byte{[]byte("one")}},
		&command.AppendStream{Name: "a", ContentType: "text/plain", Messages: [][]byte{[]byte("two")}, Seq: "1", Producer: &event.Producer{ID: "p"}},
		&command.CreateStream{Name: "b", Fork: &command.Fork{Source: "a"}},
		command.DeleteStream{Name: "b"},
		&command.OpenRunStream{Run: "o", Thread: "t", Holder: "h", LeaseMs: 1500, Records: true},
		&command.AppendRunStream{Run: "o", Holder: "h", Close: true},
		&command.Subscribe{ID: "u", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: "*", URL: "http://h", LeaseMs: 1000}},
		&command.LinkStreams{ID: "u", Add: []event.StreamName{"a"}},
		command.Unsubscribe{ID: "u"},
		command.RaiseLevel{Level: command.LevelRetention},
		command.SetRetention{MaxAgeMs: new(int64(60_000)), MaxRuns: new(int64(3))},
		command.CreateRun{Run: "k", Thread: "t", Started: new(ev(t, started)), RetainMs: new(event.RetainForever)},
		batch(t, "k", finished),
		command.PatchRun{Run: "k", Retain: &command.RetainPatch{Ms: new(int64(0))}},
		command.PurgeRun{Run: "k"},
	}
	add := func(more ...command.Command) { steps = append(steps, more...) }
	// newest returns the generation of the stream that the last step created.
	newest := func() command.Generation {
		return command.Generation(stored.NewStreamID(uint64(len(steps)), 0).String())
	}
	add(&command.CreateStream{Name: "wakes", TTLSeconds: &ttl})
	add(command.TouchStream{Name: "wakes", Generation: newest()})
	add(&command.CreateStream{Name: "over", TTLSeconds: new(int64(0))})
	add(command.ExpireStream{Name: "over", Generation: newest()},
		&command.Subscribe{ID: "pull", Config: command.SubscriptionConfig{Type: command.SubscriptionPullWake, Streams: []event.StreamName{"a"}, WakeStream: "wakes", LeaseMs: 1}},
		&command.AppendStream{Name: "a", ContentType: "text/plain", Messages: [][]byte{[]byte("three"), []byte("four")}})
	wakeID := fmt.Sprintf("w_%x_1", len(steps)) // the last step began this wake
	add(command.ClaimWake{ID: "pull", Worker: "k"},
		&command.AckWake{ID: "pull", Generation: 1, WakeID: wakeID, Acks: []command.Ack{{Stream: "a", Offset: 3}}},
		command.ExpireWake{ID: "pull", Generation: 1},
		&command.Subscribe{ID: "web", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: "*", URL: "http://h", LeaseMs: 1000}},
		command.NoteWebhook{ID: "web", Failing: true},
		command.Refound{ClusterID: "d"},
		command.RaiseLevel{Level: command.LevelAccess},
		&command.CreateKey{ID: "k", Name: "n", Grants: []event.Grant{{May: []event.Verb{event.MayRead}, Prefix: new("a:")}}, Public: command.PublicKey{1}, ExpiresAt: new(event.Time(9))},
		command.RotateKey{ID: "k", Public: command.PublicKey{2}, OldUntil: 1 << 50},
		&command.OwnedSubscribe{Owner: "k", ID: "owned", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: "a:/*", URL: "http://h", LeaseMs: 1000}},
		command.RevokeKey{ID: "k"},
		&command.CreateKey{ID: "l", Public: command.PublicKey{3}},
		command.ForgetKeys{},
		command.RaiseLevel{Level: command.LevelSteps},
		command.RaiseLevel{Level: command.LevelArchive},
		command.SetArchive{Enabled: new(true), KeepLocalMs: new(int64(5))},
		command.ClaimArchive{Token: "one"})
	pack := command.PackID{Cluster: "d", Term: 1, Number: 1}
	add(&command.ArchiveRuns{Pack: pack, Size: 100, SHA256: [32]byte{1}, LastEnd: 1015, Runs: []command.PackedRun{
		{SID: event.SID(stored.NewStreamID(13, 0)), Chain: chainOfQ, Offset: 8, Blocks: []command.PackBlock{{Records: 2, Size: 92, Hash: 3}}, Summary: []byte("s")}}},
		command.PatchRun{Run: "q", Patch: []byte(`{"c":3}`)},
		&command.CreateStream{Name: "fork", Fork: &command.Fork{Source: "q", OfRun: true}},
		command.DeleteRun{Run: "q"},
		command.Refound{ClusterID: "e"},
		command.DeleteStream{Name: "fork"},
		&command.ForgetPacks{Packs: []command.PackID{pack}, ErasedThrough: 1000})
	one := event.Limit{Key: "k", Max: 1}
	add(command.RaiseLevel{Level: command.LevelClaims},
		command.CreateRun{Run: "w1", Thread: "w", Started: new(ev(t, started)), Agent: "a", Limit: one, StartAt: event.Time(1000 + len(steps) + 3)},
		command.StartRun{Run: "w1"},
		command.CreateRun{Run: "w2", Thread: "w", Started: new(ev(t, started)), Enqueue: true},
		command.CreateRun{Run: "w3", Thread: "w", Started: new(ev(t, started)), Enqueue: true, Limit: one},
		command.CancelRun{Run: "w2"},
		command.AcquireLease{Run: "w1", Holder: "h", LeaseMs: 1000, Agent: "a"},
		command.ExpireLease{Run: "w1", Epoch: 1, Tail: 1},
		&command.ClaimRuns{Holder: "h", Agent: "a", LeaseMs: 1000, MaxTakeovers: 1, Key: event.IdempotencyKey{1}, Picks: []command.Pick{{Run: "w1", Epoch: 1, Company: 1}}},
		command.ExpireLease{Run: "w1", Epoch: 2, Tail: 1},
		&command.ClaimRuns{Holder: "h", Agent: "a", LeaseMs: 1000, MaxTakeovers: 1, Key: event.IdempotencyKey{2}, Picks: []command.Pick{{Run: "w1", Epoch: 2, Company: 1}}},
		command.CreateRun{Run: "w4", Thread: "w", Started: new(ev(t, started)), Interrupt: true})
	child, takes := childrun.CallOf("k").Thread("c"), batch(t, "c1", string(event.TakeRecord(1)))
	takes.Epoch = new(event.Epoch(2))
	add(command.CreateRun{Run: "c1", Thread: "c", Started: new(ev(t, started)), Limit: event.Limit{Key: "c", Max: 1}},
		command.AcquireLease{Run: "c1", Holder: "h", LeaseMs: 1000},
		command.CreateRun{Run: event.RunID(child), Thread: child, Started: new(ev(t, started)), Caller: "c1", CallerEpoch: 1},
		command.SetSlot{Run: "c1", Epoch: 1, Yield: true},
		&command.ReleaseToWait{Run: "c1", Epoch: 1, Until: 1 << 40, Message: true, Calls: []childrun.CallID{childrun.CallOf("k")}},
		command.CreateRun{Run: "c2", Thread: "c", Started: new(ev(t, started)), Enqueue: true},
		command.AcquireLease{Run: "c1", Holder: "h", LeaseMs: 1000},
		takes,
		command.CancelRun{Run: "c1"},
		&command.Subscribe{ID: "ready", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, URL: "u", Ready: &command.ReadyRuns{Agent: "a"}}},
		&command.OwnedSubscribe{ID: "owned", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, URL: "u", Ready: new(command.ReadyRuns)}})
	clerk := &event.Sender{Key: "k", Sub: "s", Writes: true}
	raises := batch(t, "o1", `{"type":"RUN_STARTED","threadId":"o"}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","expiresAt":"2100-01-01T00:00:00Z","metadata":{"runlog.needs":"write"}}]}}`)
	raises.Sender = clerk
	add(command.RaiseLevel{Level: command.LevelRetries}, raises,
		command.PatchThread{Thread: "o", Patch: []byte(`{"title":"x"}`)},
		command.CreateRun{Run: "o2", Thread: "o", Sender: clerk, Started: new(ev(t, `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q","status":"resolved"}]}}`))},
		&command.OpenRunStream{Run: "o3", Sender: clerk},
		batch(t, "o3", `{"type":"RUN_ERROR","message":"m"}`),
		command.CreateRun{Run: "o4", Thread: "o3", Parent: "o3", Retry: true, Started: new(ev(t, started))},
		command.AcquireLease{Run: "o4", Holder: "h", LeaseMs: 1000, KnowsRetries: true},
		&command.ClaimNewRuns{Holder: "h", LeaseMs: 1000, Runs: []command.NewRun{{Run: "w4"}}})
	timed, deferred, copied := childrun.CallOf("timed").Thread("e"), childrun.CallOf("deferred").Thread("e"), childrun.CallOf("copied").Thread("e")
	add(command.RaiseLevel{Level: command.LevelEndings},
		command.CreateRun{Run: "e1", Thread: "e", Started: new(ev(t, started)), Holder: "h", LeaseMs: 1000, TimeoutMs: 4},
		command.CreateRun{Run: event.RunID(timed), Thread: timed, Started: new(ev(t, started)), Caller: "e1", CallerEpoch: 1, TimeoutMs: 1000},
		command.CreateRun{Run: event.RunID(deferred), Thread: deferred, Started: new(ev(t, started)), Caller: "e1", CallerEpoch: 1, DeferOn: event.EveryEnd},
		batch(t, event.RunID(timed), `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r"}]}}`),
		command.TimeOut{Run: "e1"},
		command.EnforceCancel{Run: "e1", Epoch: 1, MaxBytes: 4096},
		command.CreateRun{Run: "e2", Thread: "e", Parent: "e1", Retry: true, Force: true, Started: new(ev(t, started)),
			Deferred: []command.DeferredChild{{Run: event.RunID(copied), Started: ev(t, started), On: event.EveryEnd}}},
		command.SetClock{AheadMs: 5},
		&command.CreateKey{ID: "f", Grants: []event.Grant{{May: []event.Verb{event.MayCreate}, Thread: "t", Runs: &event.FixedRuns{OnBusy: "enqueue"}}}})
	job := childrun.CallOf("job").Thread("j")
	add(command.RaiseLevel{Level: command.LevelJobs},
		command.CreateRun{Run: "j0", Thread: "j0", Started: new(ev(t, started)), TakeoverMs: new(int64(1))},
		command.ExpireRun{Run: "j0", Tail: 1, MaxBytes: 4096},
		command.CreateRun{Run: "j1", Thread: "j", Started: new(ev(t, started)), KeepWaiting: true, Priority: event.PriorityHigh, ScheduledAt: 9},
		command.AcquireLease{Run: "j1", Holder: "h", LeaseMs: 1000},
		command.SetAgent{Agent: "a", Concurrency: new(2), KeepWaiting: new(true)},
		command.PauseAgents{Paused: true},
		command.CreateRun{Run: event.RunID(job), Thread: job, Started: new(ev(t, started)), Caller: "j1", CallerEpoch: 1},
		command.PauseAgents{},
		&command.CreateKey{ID: "j", Grants: []event.Grant{{May: []event.Verb{event.MayCreate}, Thread: "t", Runs: &event.FixedRuns{Priority: event.PriorityLow}}}})
	plan := event.SchedulePlan{Cron: "@daily", Zone: "UTC", Input: []byte(`{}`)}
	scheduled, err := command.ScheduledRun(&plan, "s", 9)
	if err != nil {
		t.Fatal(err)
	}
	add(&command.PutSchedule{ID: "s", Plan: plan})
	add(&command.FireSchedule{ID: "s", Version: uint64(len(steps)), Next: 5000, Run: &scheduled},
		command.SetClock{AheadMs: 50},
		&command.PutSchedule{ID: "owned", Plan: plan, Owner: command.ScheduleOwner{Key: "j", Revocable: true}, Paused: new(true)},
		command.RevokeKey{ID: "j"},
		command.DeleteSchedule{ID: "s"})
	add(command.CreateRun{Run: "g", Thread: "g", Started: new(ev(t, started))},
		command.AcquireLease{Run: "g", Holder: "h", LeaseMs: 1000},
		command.GiveBack{Run: "g", Epoch: 1, Instance: command.InstanceOf("i"), Message: "no step a#1"},
		command.FailGivenBack{Run: "g", Epoch: 1, Tail: 1, MaxBytes: 4096})
	add(command.RaiseLevel{Level: command.LevelChanges},
		&command.Conditional{If: command.Condition{Run: "g", Exists: true}, Command: command.PatchRun{Run: "g", Patch: []byte(`{"a":1}`)}},
		command.PatchThread{Thread: "g", Patch: []byte(`{"a":1}`)},
		command.DeleteRun{Run: "g"},
		command.Refound{ClusterID: "restored"},
		command.LeaderStart{Term: 2})
	add(batch(t, "asker", started, `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r"}]}}`),
		command.CancelWithInterrupts{Run: "asker"})
	add(&command.PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: "@daily", RetainMs: new(int64(5))}},
		command.SetRetention{ForgetAfterMs: new(int64(1))},
		command.ForgetRun{Run: "g"},
		command.ForgetPositions{Thread: stored.FingerprintOf("g")},
		command.CreateRun{Run: "g", Thread: "g", Holder: "h", LeaseMs: 1000})
	add(command.RaiseLevel{Level: command.LevelLifetimes},
		&command.Conditional{If: command.Condition{Run: "new", Unless: &command.Exclusion{}}, Command: command.CreateRun{Run: "new", Thread: "new"}})
	add(command.RaiseLevel{Level: command.LevelConversations},
		batch(t, "compressed", started, custom(1)).Compress(frames.OfEvent))
	add(command.RaiseLevel{Level: command.LevelSafeDefaults},
		command.CreateRun{Run: "tagged", Thread: "tagged", Holder: "h", LeaseMs: 1000})
	records := batch(t, "tagged", started, `{"type":"RAW","source":"runlog.record","event":{"step":"clean#1","value":null}}`)
	records.Epoch = new(event.Epoch(1_000_000_001)) // the first epoch after the restore
	cleanup := childrun.CallOf("clean").Thread("tagged")
	add(command.CreateRun{
		Run: event.RunID(cleanup), Thread: cleanup, Started: new(ev(t, started)), Caller: "tagged", CallerEpoch: *records.Epoch,
		DeferOn: event.EveryEnd, Append: &records.Batch,
	})
	return steps
}

// TestEveryKindIsHashed: a new kind of command needs a step.
func TestEveryKindIsHashed(t *testing.T) {
	t.Parallel()
	hashed := map[command.Kind]bool{}
	for _, step := range hashedSteps(t) {
		hashed[step.Kind()] = true
		hashed[workload.KindAt(step, command.LevelOutcomes)] = true
	}
	for _, kind := range command.Kinds() {
		if !hashed[kind] {
			t.Errorf("no step has a %s: add one that changes something to hashedSteps", kind)
		}
	}
}
