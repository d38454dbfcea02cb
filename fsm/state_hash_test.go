package fsm

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/frames"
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
		got := fmt.Sprintf("%016x %T", hash, step)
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
func hashedSteps(t *testing.T) []event.Command {
	window, epoch, ttl := int64(0), event.Epoch(1), int64(60)
	held := func(raws ...string) *event.Append {
		a := batch(t, "r", raws...)
		a.Epoch, a.Producer = &epoch, &event.Producer{ID: "p"}
		return a
	}
	create := func(run event.RunID) event.Command {
		return event.CreateRun{Run: run, Thread: "t", Parent: "p", Grammar: event.GrammarStrict, Started: ptr(ev(t, started)),
			Holder: "h", LeaseMs: 1500, TakeoverMs: &window, Metadata: []byte(`{"a":1}`)}
	}
	steps := []event.Command{
		event.LeaderStart{Term: 1, ClusterID: "c"},
		event.RaiseLevel{Level: event.LevelMembers},
		event.SetMember{ClusterMember: event.ClusterMember{ID: "n1", DirID: "d", HTTP: "h", Voter: true}},
		event.DropMember{ID: "n1"},
		create("r"),
		held(`{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"n"}`),
		event.PatchRun{Run: "r", Patch: []byte(`{"a":null,"b":2}`)},
		event.ReleaseLease{Run: "r", Epoch: 1, TakeoverMs: ptr(int64(60_000))},
		event.AcquireLease{Run: "r", Holder: "g", LeaseMs: 2000},
		event.ExpireLease{Run: "r", Epoch: 2, Tail: 3},
		event.ReviveLease{Run: "r", Epoch: 2, LeaseMs: 3000},
		event.ExpireRun{Run: "r", Epoch: 2, Tail: 3, MaxBytes: 4096},
		create("q"),
		event.CancelRun{Run: "q", Reason: "user", WithinMs: 10},
		event.EnforceCancel{Run: "q", Epoch: 1, Tail: 1, MaxBytes: 4096},
		event.DeleteRun{Run: "r"},
		batch(t, "s", `{"type":"RUN_STARTED","threadId":"u"}`, interruptedEnd("i")),
		event.DeleteThread{Thread: "u"},
		event.AcquireLock{Name: "l", Holder: "h", LeaseMs: 1000},
		event.ExpireLock{Name: "l", Epoch: 1},
		event.AcquireLock{Name: "l", Holder: "h", LeaseMs: 1000},
		event.ReleaseLock{Name: "l", Epoch: 2},
		&event.CreateStream{Name: "a", ContentType: "text/plain", TTLSeconds: &ttl, Messages: [][]byte{[]byte("one")}},
		&event.AppendStream{Name: "a", ContentType: "text/plain", Messages: [][]byte{[]byte("two")}, Seq: "1", Producer: &event.Producer{ID: "p"}},
		&event.CreateStream{Name: "b", Fork: &event.Fork{Source: "a"}},
		event.DeleteStream{Name: "b"},
		&event.OpenRunStream{Run: "o", Thread: "t", Holder: "h", LeaseMs: 1500, Records: true},
		&event.AppendRunStream{Run: "o", Holder: "h", Close: true},
		&event.Subscribe{ID: "u", Config: event.SubscriptionConfig{Type: event.SubscriptionWebhook, Pattern: "*", URL: "http://h", LeaseMs: 1000}},
		&event.LinkStreams{ID: "u", Add: []event.StreamName{"a"}},
		event.Unsubscribe{ID: "u"},
		event.RaiseLevel{Level: event.LevelRetention},
		event.SetRetention{Retention: event.Retention{MaxAgeMs: ptr(int64(60_000)), MaxRuns: ptr(int64(3))}},
		event.CreateRun{Run: "k", Thread: "t", Started: ptr(ev(t, started)), RetainMs: ptr(event.RetainForever)},
		batch(t, "k", finished),
		event.PatchRun{Run: "k", Retain: &event.RetainPatch{Ms: ptr(int64(0))}},
		event.PurgeRun{Run: "k"},
	}
	add := func(more ...event.Command) { steps = append(steps, more...) }
	// newest returns the generation of the stream that the last step created.
	newest := func() event.Generation { return event.Generation(stored.NewStreamID(uint64(len(steps)), 0).String()) }
	add(&event.CreateStream{Name: "wakes", TTLSeconds: &ttl})
	add(event.TouchStream{Name: "wakes", Generation: newest()})
	add(&event.CreateStream{Name: "over", TTLSeconds: ptr(int64(0))})
	add(event.ExpireStream{Name: "over", Generation: newest()},
		&event.Subscribe{ID: "pull", Config: event.SubscriptionConfig{Type: event.SubscriptionPullWake, Streams: []event.StreamName{"a"}, WakeStream: "wakes", LeaseMs: 1}},
		&event.AppendStream{Name: "a", ContentType: "text/plain", Messages: [][]byte{[]byte("three"), []byte("four")}})
	wakeID := fmt.Sprintf("w_%x_1", len(steps)) // the last step began this wake
	add(event.ClaimWake{ID: "pull", Worker: "k"},
		&event.AckWake{ID: "pull", Generation: 1, WakeID: wakeID, Acks: []event.Ack{{Stream: "a", Offset: 3}}},
		event.ExpireWake{ID: "pull", Generation: 1},
		&event.Subscribe{ID: "web", Config: event.SubscriptionConfig{Type: event.SubscriptionWebhook, Pattern: "*", URL: "http://h", LeaseMs: 1000}},
		event.NoteWebhook{ID: "web", Failing: true},
		event.Refound{ClusterID: "d"},
		event.RaiseLevel{Level: event.LevelAccess},
		&event.CreateKey{ID: "k", Name: "n", Grants: []event.Grant{{May: []event.Verb{event.MayRead}, Prefix: ptr("a:")}}, Public: event.PublicKey{1}, ExpiresAt: ptr(event.Time(9))},
		event.RotateKey{ID: "k", Public: event.PublicKey{2}, OldUntil: 1 << 50},
		&event.OwnedSubscribe{Owner: "k", Subscribe: event.Subscribe{ID: "owned", Config: event.SubscriptionConfig{Type: event.SubscriptionWebhook, Pattern: "a:/*", URL: "http://h", LeaseMs: 1000}}},
		event.RevokeKey{ID: "k"},
		&event.CreateKey{ID: "l", Public: event.PublicKey{3}},
		event.ForgetKeys{},
		event.RaiseLevel{Level: event.LevelSteps},
		event.RaiseLevel{Level: event.LevelArchive},
		event.SetArchive{Enabled: ptr(true), KeepLocalMs: ptr(int64(5))},
		event.ClaimArchive{Token: "one"})
	pack := event.PackID{Cluster: "d", Term: 1, Number: 1}
	add(&event.ArchiveRuns{Pack: pack, Size: 100, SHA256: [32]byte{1}, LastEnd: 1015, Runs: []event.PackedRun{
		{SID: event.SID(stored.NewStreamID(13, 0)), Chain: chainOfQ, Offset: 8, Blocks: []event.PackBlock{{Records: 2, Size: 92, Hash: 3}}, Summary: []byte("s")}}},
		event.PatchRun{Run: "q", Patch: []byte(`{"c":3}`)},
		&event.CreateStream{Name: "fork", Fork: &event.Fork{Source: "q", OfRun: true}},
		event.DeleteRun{Run: "q"},
		event.Refound{ClusterID: "e"},
		event.DeleteStream{Name: "fork"},
		&event.ForgetPacks{Packs: []event.PackID{pack}, ErasedThrough: 1000})
	one := event.Limit{Key: "k", Max: 1}
	add(event.RaiseLevel{Level: event.LevelClaims},
		event.CreateRun{Run: "w1", Thread: "w", Started: ptr(ev(t, started)), Agent: "a", Limit: one, StartAt: event.Time(1000 + len(steps) + 3)},
		event.StartRun{Run: "w1"},
		event.CreateRun{Run: "w2", Thread: "w", Started: ptr(ev(t, started)), Enqueue: true},
		event.CreateRun{Run: "w3", Thread: "w", Started: ptr(ev(t, started)), Enqueue: true, Limit: one},
		event.CancelRun{Run: "w2"},
		event.AcquireLease{Run: "w1", Holder: "h", LeaseMs: 1000, Agent: "a"},
		event.ExpireLease{Run: "w1", Epoch: 1, Tail: 1},
		&event.ClaimRuns{Holder: "h", Agent: "a", LeaseMs: 1000, MaxTakeovers: 1, Key: event.IdempotencyKey{1}, Picks: []event.Pick{{Run: "w1", Epoch: 1, Company: 1}}},
		event.ExpireLease{Run: "w1", Epoch: 2, Tail: 1},
		&event.ClaimRuns{Holder: "h", Agent: "a", LeaseMs: 1000, MaxTakeovers: 1, Key: event.IdempotencyKey{2}, Picks: []event.Pick{{Run: "w1", Epoch: 2, Company: 1}}},
		event.CreateRun{Run: "w4", Thread: "w", Started: ptr(ev(t, started)), Interrupt: true})
	child, takes := event.CallOf("k").Thread("c"), batch(t, "c1", string(event.TakeRecord(1)))
	takes.Epoch = ptr(event.Epoch(2))
	add(event.CreateRun{Run: "c1", Thread: "c", Started: ptr(ev(t, started)), Limit: event.Limit{Key: "c", Max: 1}},
		event.AcquireLease{Run: "c1", Holder: "h", LeaseMs: 1000},
		event.CreateRun{Run: event.RunID(child), Thread: child, Started: ptr(ev(t, started)), Caller: "c1", CallerEpoch: 1},
		event.SetSlot{Run: "c1", Epoch: 1, Yield: true},
		&event.ReleaseToWait{Run: "c1", Epoch: 1, Until: 1 << 40, Message: true, Calls: []event.CallID{event.CallOf("k")}},
		event.CreateRun{Run: "c2", Thread: "c", Started: ptr(ev(t, started)), Enqueue: true},
		event.AcquireLease{Run: "c1", Holder: "h", LeaseMs: 1000},
		takes,
		event.CancelRun{Run: "c1"},
		&event.Subscribe{ID: "ready", Config: event.SubscriptionConfig{Type: event.SubscriptionWebhook, URL: "u", Ready: &event.ReadyRuns{Agent: "a"}}},
		&event.OwnedSubscribe{Subscribe: event.Subscribe{ID: "owned", Config: event.SubscriptionConfig{Type: event.SubscriptionWebhook, URL: "u", Ready: new(event.ReadyRuns)}}})
	clerk := &event.Sender{Creator: event.Creator{Key: "k", Sub: "s"}, Writes: true}
	asks := batch(t, "o1", `{"type":"RUN_STARTED","threadId":"o"}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","expiresAt":"2100-01-01T00:00:00Z","metadata":{"runlog.needs":"write"}}]}}`)
	asks.Sender = clerk
	add(event.RaiseLevel{Level: event.LevelRetries}, asks,
		event.PatchThread{Thread: "o", Patch: []byte(`{"title":"x"}`)},
		event.CreateRun{Run: "o2", Thread: "o", Sender: clerk, Started: ptr(ev(t, `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q","status":"resolved"}]}}`))},
		&event.OpenRunStream{Run: "o3", Sender: clerk},
		batch(t, "o3", `{"type":"RUN_ERROR","message":"m"}`),
		event.CreateRun{Run: "o4", Thread: "o3", Parent: "o3", Retry: true, Started: ptr(ev(t, started))},
		event.AcquireLease{Run: "o4", Holder: "h", LeaseMs: 1000, KnowsRetries: true},
		&event.ClaimNewRuns{Holder: "h", LeaseMs: 1000, Runs: []event.NewRun{{Run: "w4"}}})
	timed, deferred, copied := event.CallOf("timed").Thread("e"), event.CallOf("deferred").Thread("e"), event.CallOf("copied").Thread("e")
	add(event.RaiseLevel{Level: event.LevelEndings},
		event.CreateRun{Run: "e1", Thread: "e", Started: ptr(ev(t, started)), Holder: "h", LeaseMs: 1000, TimeoutMs: 4},
		event.CreateRun{Run: event.RunID(timed), Thread: timed, Started: ptr(ev(t, started)), Caller: "e1", CallerEpoch: 1, TimeoutMs: 1000},
		event.CreateRun{Run: event.RunID(deferred), Thread: deferred, Started: ptr(ev(t, started)), Caller: "e1", CallerEpoch: 1, DeferOn: event.EveryEnd},
		batch(t, event.RunID(timed), `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r"}]}}`),
		event.TimeOut{Run: "e1"},
		event.EnforceCancel{Run: "e1", Epoch: 1, MaxBytes: 4096},
		event.CreateRun{Run: "e2", Thread: "e", Parent: "e1", Retry: true, Force: true, Started: ptr(ev(t, started)),
			Deferred: []event.DeferredChild{{Run: event.RunID(copied), Started: ev(t, started), On: event.EveryEnd}}},
		event.SetClock{AheadMs: 5},
		&event.CreateKey{ID: "f", Grants: []event.Grant{{May: []event.Verb{event.MayCreate}, Thread: "t", Runs: &event.FixedRuns{OnBusy: "enqueue"}}}})
	job := event.CallOf("job").Thread("j")
	add(event.RaiseLevel{Level: event.LevelJobs},
		event.CreateRun{Run: "j0", Thread: "j0", Started: ptr(ev(t, started)), TakeoverMs: ptr(int64(1))},
		event.ExpireRun{Run: "j0", Tail: 1, MaxBytes: 4096},
		event.CreateRun{Run: "j1", Thread: "j", Started: ptr(ev(t, started)), Job: event.Job{KeepWaiting: true, Priority: event.PriorityHigh, ScheduledAt: 9}},
		event.AcquireLease{Run: "j1", Holder: "h", LeaseMs: 1000},
		event.SetAgent{Agent: "a", AgentPatch: event.AgentPatch{Concurrency: ptr(2), KeepWaiting: ptr(true)}},
		event.PauseAgents{Paused: true},
		event.CreateRun{Run: event.RunID(job), Thread: job, Started: ptr(ev(t, started)), Caller: "j1", CallerEpoch: 1},
		event.PauseAgents{},
		&event.CreateKey{ID: "j", Grants: []event.Grant{{May: []event.Verb{event.MayCreate}, Thread: "t", Runs: &event.FixedRuns{Priority: event.PriorityLow}}}})
	plan := event.SchedulePlan{Cron: "@daily", Zone: "UTC", Input: []byte(`{}`)}
	scheduled, err := plan.Run("s", 9)
	if err != nil {
		t.Fatal(err)
	}
	add(&event.PutSchedule{ID: "s", Plan: plan})
	add(&event.FireSchedule{ID: "s", Version: uint64(len(steps)), Next: 5000, Run: &scheduled},
		event.SetClock{AheadMs: 50},
		&event.PutSchedule{ID: "owned", Plan: plan, Owner: event.ScheduleOwner{Key: "j", Revocable: true}, Paused: ptr(true)},
		event.RevokeKey{ID: "j"},
		event.DeleteSchedule{ID: "s"})
	add(event.CreateRun{Run: "g", Thread: "g", Started: ptr(ev(t, started))},
		event.AcquireLease{Run: "g", Holder: "h", LeaseMs: 1000},
		event.GiveBack{Run: "g", Epoch: 1, Instance: event.InstanceOf("i"), Message: "no step a#1"},
		event.FailGivenBack{Run: "g", Epoch: 1, Tail: 1, MaxBytes: 4096})
	add(event.RaiseLevel{Level: event.LevelChanges},
		&event.Conditional{If: event.Condition{Run: "g", Exists: true}, Command: event.PatchRun{Run: "g", Patch: []byte(`{"a":1}`)}},
		event.PatchThread{Thread: "g", Patch: []byte(`{"a":1}`)},
		event.DeleteRun{Run: "g"},
		event.Refound{ClusterID: "restored"},
		event.LeaderStart{Term: 2})
	add(batch(t, "asker", started, `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r"}]}}`),
		event.CancelWithInterrupts{Run: "asker"})
	add(&event.PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: "@daily", RetainMs: ptr(int64(5))}},
		event.SetRetention{Retention: event.Retention{ForgetAfterMs: ptr(int64(1))}},
		event.ForgetRun{Run: "g"},
		event.ForgetPositions{Thread: stored.FingerprintOf("g")},
		event.CreateRun{Run: "g", Thread: "g", Holder: "h", LeaseMs: 1000})
	add(event.RaiseLevel{Level: event.LevelLifetimes},
		&event.Conditional{If: event.Condition{Run: "new", Unless: &event.Exclusion{}}, Command: event.CreateRun{Run: "new", Thread: "new"}})
	add(event.RaiseLevel{Level: event.LevelConversations},
		batch(t, "compressed", started, custom(1)).Compress(frames.OfEvent))
	add(event.RaiseLevel{Level: event.LevelSafeDefaults},
		event.CreateRun{Run: "tagged", Thread: "tagged", Holder: "h", LeaseMs: 1000, Tagged: true})
	records := batch(t, "tagged", started, `{"type":"RAW","source":"runlog.record","event":{"step":"clean#1","value":null}}`)
	records.Epoch = ptr(event.Epoch(1_000_000_001)) // the first epoch after the restore
	cleanup := event.CallOf("clean").Thread("tagged")
	add(event.CreateRun{
		Run: event.RunID(cleanup), Thread: cleanup, Started: ptr(ev(t, started)), Caller: "tagged", CallerEpoch: *records.Epoch,
		DeferOn: event.EveryEnd, Append: &records.Batch, Tagged: true,
	})
	return steps
}

// TestEveryKindIsHashed: a new kind of command needs a step.
func TestEveryKindIsHashed(t *testing.T) {
	t.Parallel()
	hashed := map[event.Kind]bool{}
	for _, step := range hashedSteps(t) {
		hashed[step.Kind()] = true
	}
	for _, kind := range event.Kinds() {
		if !hashed[kind] {
			t.Errorf("no step has a %s: add one that changes something to hashedSteps", kind)
		}
	}
}
