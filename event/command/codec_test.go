package command

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/retries"
)

var update = flag.Bool("update", false, "rewrite golden files")

func genCommand() *rapid.Generator[Command] {
	return rapid.Custom(func(t *rapid.T) Command {
		run := event.RunID(genID("run").Draw(t, "run"))
		var epoch *event.Epoch
		if rapid.Bool().Draw(t, "has epoch") {
			epoch = new(event.Epoch(rapid.Uint64().Draw(t, "epoch")))
		}
		switch rapid.IntRange(0, 7).Draw(t, "family") {
		case 7:
			return genArchiveCommand(t)
		case 6:
			return genAccessCommand(t)
		case 0:
			return genLeaseCommand(t, run)
		case 1:
			return genStreamCommand(t)
		case 5:
			return genSubscriptionCommand(t)
		case 2:
			return genRunStreamCommand(t, run)
		}
		switch rapid.IntRange(1, 5).Draw(t, "kind") {
		case 1:
			return LeaderStart{Term: rapid.Uint64().Draw(t, "term"), ClusterID: genID("c").Draw(t, "cluster")}
		case 2:
			a := &Append{event.Batch{Run: run, Epoch: epoch, Events: rapid.SliceOfN(genEvent(), 0, 4).Draw(t, "events")}}
			if rapid.Bool().Draw(t, "producer") {
				a.Producer = &event.Producer{ID: event.ProducerID(genID("p").Draw(t, "id")), Epoch: rapid.Uint64().Draw(t, "e"), Seq: rapid.Uint64().Draw(t, "s")}
				a.BodyHash = rapid.Uint64().Draw(t, "hash")
			}
			if rapid.Bool().Draw(t, "expect") {
				a.Expect = new(event.Offset(rapid.Uint64().Draw(t, "offset")))
			}
			return a
		case 3:
			c := CreateRun{Run: run, Thread: event.ThreadID(genID("t").Draw(t, "thread")), Parent: "p", Grammar: event.GrammarLenient,
				Holder: "h", LeaseMs: rapid.Int64().Draw(t, "lease"), RejectBusy: rapid.Bool().Draw(t, "busy"), Metadata: []byte(`{"a":1}`), Key: HashKey("create", "k")}
			if rapid.Bool().Draw(t, "started") {
				c.Started = new(genEvent().Draw(t, "event"))
			}
			if rapid.Bool().Draw(t, "takeover") {
				c.TakeoverMs = new(rapid.Int64().Draw(t, "ms"))
			}
			return c
		case 4:
			return PatchRun{Run: run, Epoch: epoch, Patch: []byte(`{"b":null}`)}
		}
		return DeleteRun{Run: run}
	})
}

func genLeaseCommand(t *rapid.T, run event.RunID) Command {
	e, n := event.Epoch(rapid.Uint64().Draw(t, "epoch")), event.Offset(rapid.Uint64().Draw(t, "tail"))
	return rapid.SampledFrom([]Command{
		AcquireLease{Run: run, Holder: "h", LeaseMs: 1500, IfEpoch: &e, Steal: true, Key: HashKey("lease", "k")},
		AcquireLease{Run: run, Holder: "h"}, ReviveLease{run, e, 0}, ReviveLease{run, e, 60_000}, ReleaseLease{run, e, nil}, ReleaseLease{run, e, new(int64(0))},
		CancelWithInterrupts{run, "reason", 10000},
		ExpireLease{run, e, n}, ExpireRun{run, e, n, 7}, CancelRun{run, "reason", 10000}, EnforceCancel{run, e, n, 8},
		SetMember{ClusterMember{"n", "d", "h", false}}, DropMember{"n"}, RaiseLevel{7}, Refound{"c"}, SetClock{int64(n)},
		AcquireLock{"l", "h", 2000, event.IdempotencyKey{3}}, ReleaseLock{"l", e}, ExpireLock{"l", e},
		SetRetention{event.Retention{MaxRuns: new(int64(n))}}, PurgeRun{run, uint64(n)}, PatchRun{Run: run, Patch: []byte(`{}`), Retain: &RetainPatch{new(int64(n))}},
		CreateRun{Run: run, Thread: "t", RetainMs: new(int64(n))},
		CreateRun{Run: run, Thread: "t", Agent: "a", Interrupt: true, StartAt: event.Time(n), Limit: event.Limit{Key: "k", Max: 2}}, AcquireLease{Run: run, Holder: "h", Agent: "a"},
		&ClaimRuns{Holder: "h", Picks: []Pick{{run, e, 3}}}, StartRun{run}, &ClaimNewRuns{Holder: "h", Runs: []NewRun{{run, 3}}},
		&ReleaseToWait{run, e, event.Time(n), true, []childrun.CallID{{1}, {2}}}, SetSlot{run, e, true}, CreateRun{Run: run, Thread: "t", Caller: "c", CallerEpoch: e},
		CreateRun{Run: run, Thread: "t", Parent: "p", Retry: true}, CreateRun{Run: run, Thread: "t", Holder: "h", KnowsRetries: true, Sender: &event.Sender{Key: "k", Sub: "s", Writes: true}},
		AcquireLease{Run: run, Holder: "h", KnowsRetries: true}, PatchThread{"t", []byte(`{}`)},
		SetAgent{"a", event.AgentPatch{Paused: new(false)}}, SetAgent{"", event.AgentPatch{Concurrency: new(3), KeepWaiting: new(true)}}, PauseAgents{true},
		CreateRun{Run: run, Thread: "t", Priority: event.PriorityLow, ScheduledAt: event.Time(n)},
		&PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: "@daily", Input: []byte(`{}`), Limit: event.Limit{Key: "k", Max: 2}}, Paused: new(false)}, DeleteSchedule{"s"},
		&FireSchedule{ID: "s", Version: 3, Next: event.Time(n)}, &FireSchedule{ID: "s", Run: &CreateRun{Run: run, Thread: "t", KeepWaiting: true}},
		GiveBack{run, e, Instance{1}, "m"}, FailGivenBack{run, e, n, 9},
		&Conditional{Condition{Unless: &Exclusion{}}, DeleteSchedule{"s"}},
		&Conditional{Condition{Run: run, Tail: &n}, DeleteRun{run}},
		SetRetention{event.Retention{ForgetAfterMs: new(int64(n))}}, ForgetRun{run}, ForgetPositions{[16]byte{1, 15: 2}},
		&PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: "@daily", RetainMs: new(int64(n))}},
		TimeOut{run}, CreateRun{Run: run, Thread: "t", Caller: "c", TimeoutMs: 5, DeferOn: event.EveryEnd},
		CreateRun{Run: run, Thread: "t", Retry: true, Force: true, Deferred: []DeferredChild{{Run: "d", Started: genEvent().Draw(t, "started"), Limit: event.Limit{Key: "k", Max: 2}, On: 3}}},
	}).Draw(t, "lease command")
}

func TestEntryRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		e := Entry{Time: event.Time(rapid.Int64Range(0, 1<<50).Draw(t, "time")), Commands: rapid.SliceOfN(genCommand(), 0, 5).Draw(t, "commands")}
		b := AppendEntry([]byte("before"), e)[len("before"):]
		got, err := DecodeEntry(b)
		if err != nil {
			t.Fatal(err)
		}
		if again := AppendEntry(nil, got); !bytes.Equal(again, b) {
			t.Fatalf("encoded again it differs:\n%x\n%x", b, again)
		}
		if len(b) > 0 {
			i := rapid.IntRange(0, len(b)-1).Draw(t, "flipped byte")
			bad := bytes.Clone(b)
			bad[i] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
			if _, err := DecodeEntry(bad); err == nil {
				t.Fatalf("a flipped bit at %d was not noticed", i)
			}
		}
	})
}

// onlyRead has the golden entries whose forms no node writes any more.
var onlyRead = []string{"create_run", "create_retained_run", "create_waiting_run", "create_signed_run", "create_ending_run", "create_job_run"}

// Entries of earlier builds are replayed for ever, so their bytes and meaning must not change.
func TestEntryGolden(t *testing.T) {
	t.Parallel()
	e := func(raw string) event.Event {
		ev, err := event.ParseEvent([]byte(raw))
		if err != nil {
			t.Fatal(err)
		}
		return ev
	}
	golden := map[string]Command{
		"leader_start": LeaderStart{Term: 7, ClusterID: "c-1"},
		"append":       &Append{event.Batch{Run: "r1", Events: []event.Event{e(`{"type":"RUN_STARTED","runId":"r1","threadId":"t1"}`), e(`{"type":"TEXT_MESSAGE_START","messageId":"m1"}`)}}},
		"append_fenced_producer": &Append{event.Batch{Run: "r1", Epoch: new(event.Epoch(3)), Expect: new(event.Offset(300)), Producer: &event.Producer{ID: "p", Epoch: 1, Seq: 2}, BodyHash: 99,
			Events: []event.Event{e(`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":"ok","subagentRunId":"s"}`)}}},
		"create_run": CreateRun{Run: "r1", Thread: "t1", Parent: "p1", Grammar: event.GrammarStrict, Started: new(e(`{"type":"RUN_STARTED"}`)), Holder: "h",
			LeaseMs: 1500, TakeoverMs: new(int64(0)), RejectBusy: true, Metadata: []byte(`{}`), Key: event.IdempotencyKey{1, 2}},
		"patch_run":  PatchRun{Run: "r1", Epoch: new(event.Epoch(1)), Patch: []byte(`{"a":null}`)},
		"delete_run": DeleteRun{Run: "r1"},

		"set_agent":      SetAgent{"a", event.AgentPatch{Paused: new(true), Concurrency: new(300), KeepWaiting: new(false)}},
		"pause_agents":   PauseAgents{true},
		"create_job_run": CreateRun{Run: "r1", Thread: "t1", Metadata: []byte(`{}`), Job: event.Job{KeepWaiting: true, Priority: event.PriorityHigh, ScheduledAt: 1_800_000_000_000}},
		"create_tagged_run": CreateRun{
			Run: "r1", Thread: "t1", Parent: "r0", Grammar: event.GrammarStrict, Holder: "h", LeaseMs: 1000, TakeoverMs: new(int64(0)), RejectBusy: true,
			Metadata: []byte(`{}`), Key: event.IdempotencyKey{1}, RetainMs: new(int64(-1)), Agent: "a", Enqueue: true, Interrupt: true, StartAt: 2, SentAt: 3,
			Limit: event.Limit{Key: "k", Max: 4}, Caller: "c", CallerEpoch: 5, Retry: true, Sender: &event.Sender{Key: "key", Sub: "sub", Writes: true}, KnowsRetries: true,
			TimeoutMs: 6, DeferOn: event.EveryEnd, Force: true, Job: event.Job{KeepWaiting: true, Priority: event.PriorityHigh, ScheduledAt: 7},
		},
		"create_with_append": CreateRun{
			Run: "t1/c", Thread: "t1/c", Caller: "r1", CallerEpoch: 1, DeferOn: event.EveryEnd,
			Append: &event.Batch{Run: "r1", Epoch: new(event.Epoch(1)), Producer: &event.Producer{ID: "p", Epoch: 1, Seq: 2}, BodyHash: 3, Events: []event.Event{{Raw: []byte(`{}`)}}},
		},
		"create_recorded": CreateRun{Run: "r1", Thread: "t1", Recorded: event.RecordedTimes{StartedAt: 1_700_000_000_000, DurationMs: new(int64(0))}},
		"create_job_key":  &CreateKey{ID: "k", Grants: []event.Grant{{May: []event.Verb{event.MayCreate}, Thread: "t", Runs: &event.FixedRuns{Priority: event.PriorityLow}}}},

		"put_schedule": &PutSchedule{"s", event.SchedulePlan{Cron: "@daily", Zone: "UTC", Input: []byte(`{"a":1}`), Agent: "digest", Limit: event.Limit{Key: "k", Max: 2}, Priority: event.PriorityLow, TimeoutMs: 5000, Metadata: []byte(`{}`), RetainMs: nil},
			ScheduleOwner{"key", true}, new(true)},
		"delete_schedule": DeleteSchedule{"s"},
		"fire_schedule":   &FireSchedule{"s", 7, 1_800_000_060_000, &CreateRun{Run: "r1", Thread: "r1", Metadata: []byte(`{}`), KeepWaiting: true, Priority: "", ScheduledAt: 1_800_000_000_000}},

		"put_retained_schedule": &PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: "@daily", RetainMs: new(event.RetainForever)}},
		"set_forgetting":        SetRetention{event.Retention{MaxRuns: new(int64(1000)), ForgetAfterMs: new(int64(172_800_000))}},
		"forget_run":            ForgetRun{"r1"},
		"forget_places":         ForgetPositions{[16]byte{1, 15: 2}},

		"give_back":       GiveBack{"r1", 3, InstanceOf("i"), "no step a#1"},
		"fail_given_back": FailGivenBack{"r1", 3, 300, 4096},

		"excluding":   &Conditional{Condition{Stream: "s", Unless: &Exclusion{[]StreamVersion{{"g", 3, true}}}}, DeleteStream{"s"}},
		"conditional": &Conditional{Condition{Stream: "s", Tail: new(event.Offset(3)), Exists: true, Versions: []StreamVersion{{"g", 3, true}}}, DeleteStream{"s"}},

		"cancel_with_questions": CancelWithInterrupts{"r1", "user", 10000},

		"time_out": TimeOut{"r1"},
		"create_ending_run": CreateRun{Run: "r2", Thread: "t1", Parent: "r1", Metadata: []byte(`{}`), Retry: true, SentAt: 9, TimeoutMs: 5000, DeferOn: 4, Force: true,
			Deferred: []DeferredChild{{"t1/0011223344556677", e(`{"type":"RUN_STARTED"}`), "cleanup", event.Limit{Key: "k", Max: 2}, 60_000, event.EveryEnd}}},

		"acquire_lease":  AcquireLease{Run: "r1", Holder: "h", LeaseMs: 1500, IfEpoch: new(event.Epoch(3)), Steal: true, Key: event.IdempotencyKey{9}},
		"revive_lease":   ReviveLease{"r1", 3, 60_000},
		"release_lease":  ReleaseLease{"r1", 3, new(int64(60000))},
		"lapse_lease":    ExpireLease{"r1", 3, 300},
		"expire_run":     ExpireRun{"r1", 3, 300, 4096},
		"cancel_run":     CancelRun{"r1", "user", 10000},
		"enforce_cancel": EnforceCancel{"r1", 3, 300, 4096},
		"acquire_lock":   AcquireLock{"l1", "h", 1500, event.IdempotencyKey{9}},
		"release_lock":   ReleaseLock{"l1", 77},
		"lapse_lock":     ExpireLock{"l1", 77},

		"append_dialogue": &Append{event.Batch{Run: "r1", Events: []event.Event{
			e(`{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"i1","status":"resolved","payload":true},{"interruptId":"i2","status":"cancelled"}]}}`),
			e(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i3","reason":"r"}]}}`)}}},
		"delete_thread": DeleteThread{"t1"},
		"set_member":    SetMember{ClusterMember{ID: "n1", DirID: "d1", HTTP: "127.0.0.1:4437", Voter: true}},
		"drop_member":   DropMember{"n1"},
		"raise_level":   RaiseLevel{2},
		"require_level": RaiseLevel{6},
		"refound":       Refound{"c-2"},
		"set_clock":     SetClock{3_600_000},

		"set_retention":       SetRetention{event.Retention{MaxAgeMs: new(int64(86_400_000)), MaxRuns: new(int64(1000))}},
		"set_no_retention":    SetRetention{},
		"purge_run":           PurgeRun{"r1", 1000},
		"create_retained_run": CreateRun{Run: "r1", Thread: "t1", Grammar: event.GrammarStrict, Metadata: []byte(`{}`), Key: event.IdempotencyKey{1, 2}, RetainMs: new(event.RetainForever)},
		"patch_retained_run":  PatchRun{Run: "r1", Patch: []byte(`{"a":null}`), Retain: &RetainPatch{Ms: new(int64(60_000))}},
		"patch_released_run":  PatchRun{Run: "r1", Epoch: new(event.Epoch(1)), Patch: []byte{}, Retain: &RetainPatch{}},

		"create_waiting_run": CreateRun{Run: "r1", Thread: "t1", Grammar: event.GrammarStrict, Metadata: []byte(`{}`), RetainMs: new(int64(5)),
			Agent: "a", Enqueue: true, StartAt: 1_800_000_000_000, Limit: event.Limit{Key: "k", Max: 3}, Caller: "r0", CallerEpoch: 2},
		"acquire_named_lease":    AcquireLease{Run: "r1", Holder: "h", LeaseMs: 1500, Key: event.IdempotencyKey{9}, Agent: "a"},
		"claim_runs":             &ClaimRuns{"h", "a", 1500, 60_000, 5, event.IdempotencyKey{9}, []Pick{{"r1", 0, 0}, {"r2", 3, 4}}},
		"start_run":              StartRun{"r1"},
		"release_to_wait":        &ReleaseToWait{"r1", 2, 1_800_000_000_000, true, []childrun.CallID{childrun.CallOf("k")}},
		"set_place":              SetSlot{"r1", 2, true},
		"create_signed_run":      CreateRun{Run: "r2", Thread: "t1", Parent: "r1", Metadata: []byte(`{}`), Retry: true, Sender: &event.Sender{Key: "k", Sub: "s", Writes: true}},
		"signed_append":          &Append{event.Batch{Run: "r1", Events: []event.Event{}, Sender: &event.Sender{Key: "k"}}},
		"open_signed_run_stream": &OpenRunStream{Run: "r1", Sender: &event.Sender{Key: "k", Sub: "s"}},
		"acquire_any_lease":      AcquireLease{Run: "r1", Holder: "h", LeaseMs: 1500, KnowsRetries: true},
		"patch_thread":           PatchThread{"t1", []byte(`{"a":1}`)},
		"subscribe_ready":        &Subscribe{ID: "s", Config: SubscriptionConfig{Type: SubscriptionWebhook, URL: "u", Ready: &ReadyRuns{"a", "p"}}},
		"owned_subscribe_ready":  &OwnedSubscribe{Subscribe{ID: "s", Config: SubscriptionConfig{Type: SubscriptionWebhook, URL: "u", Ready: &ReadyRuns{}}}, "k"},
		"claim_new_runs":         &ClaimNewRuns{"h", "a", 1500, 60_000, event.IdempotencyKey{9}, []NewRun{{"r1", 0}, {"r2", 300}}},
	}
	golden["compressed_append"] = sampleAppend(t, `{"type":"RUN_FINISHED"}`).Compress(squeeze)
	maps.Copy(golden, goldenStreamCommands())
	maps.Copy(golden, goldenSubscriptionCommands())
	maps.Copy(golden, goldenAccessCommands())
	maps.Copy(golden, goldenArchiveCommands())
	maps.Copy(golden, goldenRunStreamCommands())
	for name, c := range golden {
		path := filepath.Join("testdata", "entries", name+".hex")
		b := AppendEntry(nil, Entry{Time: 1_700_000_000_000, Commands: []Command{c}})
		isWritten := !slices.Contains(onlyRead, name)
		if *update && isWritten {
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(hex.EncodeToString(b)+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		want, err := hex.DecodeString(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		if isWritten && !bytes.Equal(b, want) {
			t.Errorf("%s: encodes as %x, was %x", name, b, want)
		}
		got, err := DecodeEntry(want)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if !reflect.DeepEqual(got.Commands[0], c) {
			t.Errorf("%s: decodes as %+v", name, got.Commands[0])
		}
	}
}

func TestUnknownKindIsAnError(t *testing.T) {
	t.Parallel()
	b := AppendEntryHeader(nil, 1)
	b = append(b, 250, 0)
	SealEntry(b, 1)
	if _, err := DecodeEntry(b); err == nil || !strings.Contains(err.Error(), "kind 250") {
		t.Fatalf("got %v", err)
	}
}

func FuzzDecodeEntry(f *testing.F) {
	f.Add(AppendEntry(nil, Entry{Commands: []Command{DeleteRun{"r"}, PatchRun{Run: "r", Patch: []byte("{}")}}}))
	for _, c := range goldenArchiveCommands() {
		f.Add(AppendEntry(nil, Entry{Commands: []Command{c}}))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= entryHeaderBytes { // correct the checksum, so that the fuzzer reaches the rest
			b = bytes.Clone(b)
			b[0] = entryVersion
			SealEntry(b, 5)
		}
		e, err := DecodeEntry(b)
		if err != nil {
			return
		}
		if _, err := DecodeEntry(AppendEntry(nil, e)); err != nil {
			t.Fatalf("decoded, encoded, and then: %v", err)
		}
	})
}

func TestRefusalsRoundTrip(t *testing.T) {
	t.Parallel()
	full := []event.Refusal{
		&event.RunNotFound{}, &event.RunDeleted{Purged: true}, &event.ThreadPurged{After: event.ThreadCursor{Ordinal: 1, Offset: 2}, Next: event.ThreadCursor{Ordinal: 3, Offset: 0}}, &event.EpochRequired{CurrentEpoch: 3}, &event.Fenced{Epoch: 1, CurrentEpoch: 2}, &event.RunEnded{TerminalOffset: 9},
		&event.OffsetConflict{Expected: 4, Tail: 5}, &event.ProducerGap{ExpectedSeq: 1, ReceivedSeq: 3}, &event.ProducerFenced{ProducerEpoch: 1, CurrentProducerEpoch: 2},
		&event.KeyConflict{RunID: "r"},
		&event.ProducerConflict{Seq: 8}, &event.TooManyProducers{Limit: 1024}, &event.InvalidEvent{Index: 2, Reason: "because"}, &event.RunExists{Run: &event.Run{RunID: "r", ThreadID: "t"}},
		&event.ThreadBusy{ActiveRunID: "r"}, &event.LeaseHeld{Holder: "h", ExpiresInMs: new(int64(5))}, &event.RunActive{}, &event.StaleVerdict{}, &event.StaleReview{},
		&event.Diverged{Offset: 3, Stored: []byte(`{"a":1}`), Replayed: []byte(`{"a":2}`), Field: "a", Hint: "why"}, &event.TooLarge{What: "w", Limit: 1}, &event.OffsetOutOfRange{Offset: 9, Tail: 3},
		&event.InterruptNotPending{InterruptID: "i", Status: event.InterruptResolved, ByRunID: "r"}, &event.InterruptOutdated{InterruptID: "i", AskedBy: "r"}, &event.KeyNotFound{},
		&event.NotReady{Wait: &event.Wait{For: event.WaitTime, Until: 5}, Agent: "a"}, &event.QueueFull{Limit: 100},
		&event.NotRetryable{Reason: event.RetryLaterStep, Step: "refund#1", ChildRunID: "child", Again: &event.StepNames{Names: []string{"model#1"}, Omitted: 2}, Limit: retries.MaxPassedRuns}, &event.ThreadNotFound{}, &event.PreconditionFailed{}, &event.ScheduleNotFound{}, &event.DecisionForbidden{InterruptID: "i", Member: "agent", Needs: event.Grant{May: []event.Verb{event.MayWrite}, Thread: "t"}},
	}
	full = append(full, fullStreamRefusals()...)
	full = append(full, fullSubscriptionRefusals()...)
	seen := map[string]bool{}
	for _, r := range full {
		seen[r.Code()] = true
		res, err := DecodeResult(AppendResult(nil, Result{Refusal: r, Index: 12}))
		if err != nil {
			t.Errorf("%s: %v", r.Code(), err)
			continue
		}
		if !reflect.DeepEqual(res.Refusal, r) || res.Index != 12 {
			t.Errorf("%s: got %#v, want %#v", r.Code(), res.Refusal, r)
		}
		if r.Error() == "" {
			t.Errorf("%s says nothing", r.Code())
		}
	}
	for _, code := range event.RefusalCodes() {
		if !seen[code] {
			t.Errorf("%s is not in this test", code)
		}
	}
}

func TestResultRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		r := Result{Index: rapid.Uint64().Draw(t, "index"), Created: rapid.Bool().Draw(t, "created")}
		if rapid.Bool().Draw(t, "append") {
			r.Appended = Appended{FirstOffset: event.Offset(rapid.Uint64().Draw(t, "first")), Tail: event.Offset(1 + rapid.Uint64Range(0, 1<<50).Draw(t, "tail")),
				Duplicate: rapid.Bool().Draw(t, "dup"), Forgotten: rapid.Bool().Draw(t, "forgotten"), CancelRequested: rapid.Bool().Draw(t, "cancel")}
		}
		if rapid.Bool().Draw(t, "run") {
			r.Run = &event.Run{RunID: "r", Tail: 5, TakeoverMs: new(int64(0)), Metadata: json.RawMessage(`{"n":12345678901234567890,"s":"<b>&"}`), Open: &event.Open{Messages: []string{"m"}, ToolCalls: []string{}}}
		}
		if rapid.Bool().Draw(t, "stream") {
			r.Stream = genStreamResult(t)
		} else if rapid.Bool().Draw(t, "subscription") {
			r.NextWake = rapid.Bool().Draw(t, "next wake")
			r.Subscription = &Subscription{ID: "s", Config: subscriptionConfig(), Generation: 4, WakeID: "w", Streams: []SubscribedStream{{"a", true, 1, 2}}}
		}
		got, err := DecodeResult(AppendResult(nil, r))
		if err != nil || !reflect.DeepEqual(got, r) {
			t.Fatalf("got %+v, %v; want %+v", got, err, r)
		}
	})
}
