package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// situation is a sequence of commands that drawn logs hardly ever have. All but the last one are accepted.
type situation struct {
	name     string
	commands []command.Command
	want     string // the [outcome] of the last one

	// If the rule has changed, since is its level, and before is the outcome at the level below.
	since  event.Level
	before string
	// newForm says that releases below since cannot decode the commands.
	newForm bool
}

const raisesApproval = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","metadata":{"runlog.expects":"approval"}}]}}`

func situations(t tb) []situation {
	type commands = []command.Command
	call := childrun.CallOf("k")
	thread, child := call.Thread("t"), event.RunID(call.Thread("t"))
	begins, user := new(ev(t, started)), &event.Sender{Key: "user"}
	approves := func(id string) *event.Event {
		return new(ev(t, `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"`+id+`","status":"resolved"}]}}`))
	}
	acquire := func(id event.RunID) command.Command { return command.AcquireLease{Run: id, Holder: "h", LeaseMs: 1000} }
	write := func(id event.RunID, raws ...string) command.Command {
		a := batch(t, id, raws...)
		a.Epoch = new(event.Epoch(1))
		return a
	}
	raise := func(id event.RunID, interrupt string) command.Command {
		return batch(t, id, inThread(id), interruptedEnd(interrupt))
	}
	look := func(id event.RunID) command.Command { return command.PatchRun{Run: id, Patch: []byte(`{}`)} }
	one := event.Limit{Key: "k", Max: 1}

	running := commands{command.CreateRun{Run: "main", Thread: "t", Started: begins, Limit: one}, acquire("main")}
	childRaises := slices.Concat(running, commands{
		command.CreateRun{Run: child, Thread: thread, Started: begins, Caller: "main", CallerEpoch: 1}, batch(t, child, interruptedEnd("q")),
	})
	decided := slices.Concat(childRaises, commands{command.CreateRun{Run: "answer", Thread: thread, Started: approves("q")}})
	decideAgain := command.CreateRun{Run: "again", Thread: thread, Started: approves("q")}
	waitForChild := &command.ReleaseToWait{Run: "main", Epoch: 1, Calls: []childrun.CallID{call}}
	raisesAgain := func(agent event.AgentName) commands {
		return commands{command.CreateRun{Run: "reply", Thread: thread, Started: begins, Agent: agent}, batch(t, "reply", interruptedEnd("q"))}
	}
	var openMessages []string
	for i := range 20 {
		openMessages = append(openMessages, fmt.Sprintf(`{"type":"TEXT_MESSAGE_START","messageId":"%d%s"}`, i, strings.Repeat("m", command.MaxClosingAtOnce/20)))
	}
	failedJob := slices.Concat(running, commands{write("main", failed)})
	passing := command.CreateRun{
		Run: "retry", Thread: "t", Parent: "main", Retry: true, Force: true,
		Started: new(ev(t, `{"type":"RUN_STARTED","metadata":{"runlog.retry":{"passed":["idle"]}}}`)),
	}
	const startsCall = `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay"}`
	const raisesForCall = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","toolCallId":"c"}]}}`
	laterTurn := commands{batch(t, "asker", inThread("asker"), startsCall, raisesForCall), command.CreateRun{Run: "later", Thread: "t", Started: begins}}
	approval := command.CreateRun{Run: "answer", Thread: "t", Started: approves("q")}
	reviewed := command.CreateRun{Run: "answer", Thread: "t", Started: approves("q")}
	reviewed.Started.Header.Dialogue.Review = 1
	const listsCalls = `{"type":"MESSAGES_SNAPSHOT","messages":[]}`
	const bringsCalls = `{"type":"RUN_STARTED","threadId":"t","input":{"messages":[{"id":"m","role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"pay","arguments":""}}]}]}}`
	reviewedList := batch(t, "later", listsCalls)
	reviewedList.Events[0].Header.CallsReview = 1

	cancels := new(ev(t, `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q","status":"cancelled"}]}}`))
	failsAfter := func(parent event.RunID, input *event.Event) commands {
		return commands{
			batch(t, "first", inThread("first"), finished), batch(t, "elsewhere", started, finished), raise("asker", "q"),
			command.CreateRun{Run: "edit", Thread: "t", Parent: parent, Started: input}, batch(t, "edit", failed), approval,
		}
	}

	raisedAgain := slices.Concat(laterTurn, commands{approval, batch(t, "third", inThread("third"), startsCall, raisesForCall)})
	secondApproval := command.CreateRun{Run: "second", Thread: "t", Started: approves("q")}

	const halfCall = `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay"}`
	const moreArguments = `{"type":"TOOL_CALL_ARGS","toolCallId":"c","delta":"0"}`
	repeatedTurn := commands{batch(t, "dead", inThread("dead"), halfCall), laterTurn[0], approval}

	reviewerAndDefaultAgentRaise := slices.Concat(running, commands{
		command.CreateRun{Run: child, Thread: thread, Started: begins, Agent: "reviewer", Caller: "main", CallerEpoch: 1},
		command.CreateRun{Run: "other", Thread: thread, Started: begins, Sender: user},
		batch(t, child, interruptedEnd("q")), batch(t, "other", interruptedEnd("p")),
	})
	userCancels := func(first, second string) commands {
		start := fmt.Sprintf(`{"type":"RUN_STARTED","input":{"resume":[{"interruptId":%q,"status":"cancelled"},{"interruptId":%q,"status":"cancelled"}]}}`, first, second)
		return commands{command.CreateRun{Run: "next", Thread: thread, Started: new(ev(t, start)), Sender: user}}
	}

	large := func(field string) []byte {
		return fmt.Appendf(nil, `{%q:%q}`, field, strings.Repeat("x", event.MaxMetadataBytes/2))
	}
	job := new(ev(t, `{"type":"RUN_STARTED","metadata":{"runlog.independent":true}}`))

	return []situation{{
		name:     "a new branch begins between the review of an approval and its creation",
		commands: commands{raise("asker", "q"), command.CreateRun{Run: "root", Thread: "t", Parent: "root", Started: begins}, approval},
		want:     event.CodeInterruptOutdated, since: command.LevelSafeDefaults, before: "waits for host",
	}, {
		name: "a message is enqueued while a run that was not enqueued waits for its start",
		commands: commands{
			command.CreateRun{Run: "reminder", Thread: "t", Started: begins, StartAt: 1 << 50},
			command.CreateRun{Run: "message", Thread: "t", Started: begins, Enqueue: true},
		},
		want: "waits for host", since: command.LevelSafeDefaults, before: "waits for thread",
	}, {
		name:     "a creation is repeated with its key",
		commands: slices.Repeat(commands{command.CreateRun{Run: "r", Thread: "t", Started: begins, Key: command.HashKey("create", "k")}}, 2),
		want:     "duplicate", since: command.LevelSafeDefaults, before: "waits for host",
	}, {
		name: "a resumed run would inherit too much metadata",
		commands: commands{
			command.CreateRun{Run: "asker", Thread: "t", Started: begins, Metadata: large("a")}, batch(t, "asker", interruptedEnd("q")),
			command.CreateRun{Run: "answer", Thread: "t", Started: approves("q"), Metadata: large("b")},
		},
		want: event.CodeTooLarge, since: command.LevelSafeDefaults, before: "waits for host",
	}, {
		name: "an independent job was queued when another job asked",
		commands: commands{
			command.CreateRun{Run: "asker", Thread: "t", Started: begins}, command.CreateRun{Run: "job", Thread: "t", Parent: "job", Started: job, Enqueue: true},
			batch(t, "asker", interruptedEnd("q")), command.CreateRun{Run: "answer", Thread: "t", Parent: "asker", Started: approves("q")},
		},
		want: "waits for host", since: command.LevelSafeDefaults, before: event.CodeInterruptNotPending,
	}, {
		name:     "a user cancels a child's interrupt in a run of another agent",
		commands: slices.Concat(reviewerAndDefaultAgentRaise, userCancels("p", "q")),
		want:     new(event.DecisionForbidden).Code(), since: command.LevelCallAgent, before: "waits for host",
	}, {
		name:     "a user cancels another agent's interrupt in a run of the child's agent",
		commands: slices.Concat(reviewerAndDefaultAgentRaise, userCancels("q", "p")),
		want:     "waits for host",
	}, {
		name:     "the run of a dead server has the call of an approval",
		commands: repeatedTurn,
		want:     "waits for host", since: command.LevelIdleRuns, before: event.CodeInterruptNotPending,
	}, {
		name:     "that server comes back, and continues the approved call",
		commands: slices.Concat(repeatedTurn, commands{batch(t, "dead", moreArguments)}),
		want:     event.CodeInvalidEvent,
	}, {
		name:     "that server comes back, and asks about its own call with the same ids",
		commands: commands{batch(t, "dead", inThread("dead"), startsCall), laterTurn[0], approval, batch(t, "dead", raisesForCall)},
		want:     event.CodeInvalidEvent,
	}, {
		name:     "an older run asks with both ids of an approval",
		commands: commands{batch(t, "dead", inThread("dead")), laterTurn[0], approval, batch(t, "dead", raisesForCall)},
		want:     event.CodeInvalidEvent, since: command.LevelIdleRuns, before: "done",
	}, {
		name: "an older lenient run continues an approved call without its start",
		commands: commands{
			command.CreateRun{Run: "dead", Thread: "t", Started: begins, Grammar: event.GrammarLenient}, laterTurn[0], approval, batch(t, "dead", moreArguments),
		},
		want: event.CodeInvalidEvent, since: command.LevelIdleRuns, before: "done",
	}, {
		name:     "an id gets a second approval while the first one waits",
		commands: slices.Concat(raisedAgain, commands{secondApproval}),
		want:     event.CodeInvalidEvent, since: command.LevelConversations, before: "waits for host",
	}, {
		name:     "an id gets a second approval after the wait of the first one",
		commands: slices.Concat(raisedAgain, commands{batch(t, "later", finished), secondApproval}),
		want:     "waits for host",
	}, {
		name: "one of two approvals of a call asks something else with the id of the other",
		commands: commands{
			batch(t, "asker", inThread("asker"), startsCall, strings.Replace(raisesForCall, "[", `[{"id":"p","reason":"r","toolCallId":"c"},`, 1)),
			command.CreateRun{Run: "other", Thread: "t", Started: approves("p")}, approval, batch(t, "other", interruptedEnd("q")),
		},
		want: event.CodeInvalidEvent, since: command.LevelConversations, before: "done",
	}, {
		name:     "an id is cancelled while its first approval waits",
		commands: slices.Concat(raisedAgain, commands{command.CreateRun{Run: "second", Thread: "t", Started: cancels}}),
		want:     "waits for host",
	}, {
		name:     "the run that asked is deleted while its approval waits",
		commands: slices.Concat(laterTurn, commands{approval, command.DeleteRun{Run: "asker"}}),
		want:     event.CodeRunActive, since: command.LevelConversations, before: "done",
	}, {
		name: "the run that asked again is purged while the approval waits",
		commands: slices.Concat(raisedAgain, commands{
			command.PatchRun{Run: "third", Retain: &command.RetainPatch{Ms: new(int64(0))}}, command.PurgeRun{Run: "third"},
		}),
		want: event.CodeStaleVerdict, since: command.LevelConversations, before: "done",
	}, {
		name:     "an edit cancels an interrupt and fails",
		commands: failsAfter("first", cancels),
		want:     event.CodeInterruptNotPending, since: command.LevelConversations, before: "waits for host",
	}, {
		name:     "an edit of the first turn cancels an interrupt and fails",
		commands: failsAfter("edit", cancels),
		want:     event.CodeInterruptNotPending, since: command.LevelConversations, before: "waits for host",
	}, {
		name: "an edit fails after the deletion of its parent",
		commands: commands{
			batch(t, "first", inThread("first"), finished), raise("asker", "q"), command.CreateRun{Run: "edit", Thread: "t", Parent: "first", Started: cancels},
			command.DeleteRun{Run: "first"}, batch(t, "edit", failed), approval,
		},
		want: event.CodeInterruptNotPending, since: command.LevelConversations, before: "waits for host",
	}, {
		name:     "the next turn cancels an interrupt and fails",
		commands: failsAfter("asker", cancels),
		want:     "waits for host",
	}, {
		name:     "a run with a parent in another thread cancels an interrupt and fails",
		commands: failsAfter("elsewhere", cancels),
		want:     "waits for host",
	}, {
		name:     "another branch approves and fails",
		commands: failsAfter("first", approves("q")),
		want:     "waits for host",
	}, {
		name: "an edit cancels the interrupt of a child and fails",
		commands: slices.Concat(childRaises, commands{
			command.CreateRun{Run: "edit", Thread: thread, Parent: "edit", Started: cancels}, batch(t, "edit", failed), decideAgain,
		}),
		want: "waits for host",
	}, {
		name:     "an open turn has started the call of an approval again",
		commands: slices.Concat(laterTurn, commands{batch(t, "later", startsCall), approval}),
		want:     event.CodeInterruptNotPending, since: command.LevelConversations, before: "waits for host",
	}, {
		name:     "an open turn starts an approved call again",
		commands: slices.Concat(laterTurn, commands{approval, batch(t, "later", startsCall)}),
		want:     event.CodeInvalidEvent, since: command.LevelConversations, before: "done",
	}, {
		name:     "a turn begins after a review",
		commands: slices.Concat(laterTurn, commands{reviewed}),
		want:     "waits for host",
	}, {
		name:     "a turn ends after a review",
		commands: slices.Concat(laterTurn, commands{batch(t, "later", finished), reviewed}),
		want:     event.CodeStaleReview,
	}, {
		name:     "a snapshot comes after a review",
		commands: slices.Concat(laterTurn, commands{batch(t, "later", listsCalls), reviewed}),
		want:     event.CodeStaleReview, since: command.LevelConversations, before: "waits for host", newForm: true,
	}, {
		name:     "a turn brings calls after a review",
		commands: slices.Concat(laterTurn, commands{batch(t, "other", bringsCalls), reviewed}),
		want:     event.CodeStaleReview,
	}, {
		name:     "the node of a snapshot has missed an approval",
		commands: slices.Concat(laterTurn, commands{approval, batch(t, "later", listsCalls)}),
		want:     event.CodeStaleReview, since: command.LevelConversations, before: "done",
	}, {
		name:     "the node of a snapshot has seen the approval",
		commands: slices.Concat(laterTurn, commands{approval, reviewedList}),
		want:     "done",
	}, {
		name: "the node of a snapshot has missed a second approval",
		commands: slices.Concat(laterTurn, commands{
			approval, raise("other", "p"), command.CreateRun{Run: "second", Thread: "t", Started: approves("p")}, reviewedList,
		}),
		want: event.CodeStaleReview,
	}, {
		name: "an open turn starts an approved call again through a stream",
		commands: slices.Concat(laterTurn, commands{
			approval, &command.AppendRunStream{Run: "later", Messages: command.RunMessages{Events: []event.Event{ev(t, startsCall)}}},
		}),
		want: event.CodeInvalidEvent, since: command.LevelConversations, before: "running",
	}, {
		name: "a stream approves a call that an open turn has started again",
		commands: slices.Concat(laterTurn, commands{
			batch(t, "later", startsCall),
			&command.OpenRunStream{Run: "answer", Thread: "t", Messages: command.RunMessages{Events: []event.Event{*approves("q")}}},
		}),
		want: event.CodeInterruptNotPending,
	}, {
		name: "the question of a child still expects an approval when it opens again",
		commands: slices.Concat(running, commands{
			command.CreateRun{Run: child, Thread: thread, Started: begins, Caller: "main", CallerEpoch: 1}, batch(t, child, raisesApproval),
			command.CreateRun{Run: "answer", Thread: thread, Started: cancels},
			batch(t, "answer", failed), decideAgain,
		}),
		want: event.CodeInvalidEvent, since: command.LevelLifetimes, before: "waits for host",
	}, {
		name:     "a call goes on when its question gets a second answer",
		commands: slices.Concat(decided, commands{batch(t, "answer", failed), decideAgain, waitForChild}),
		want:     "waits for calls", since: command.LevelEndings, before: "waits for host",
	}, {
		name: "retention keeps the first input for a second question",
		commands: commands{
			command.CreateRun{Run: "first", Thread: "t", Started: begins, RetainMs: new(int64(0))}, batch(t, "first", interruptedEnd("q")),
			batch(t, "answer", resumingStart("resolved", "q"), interruptedEnd("p")), command.PurgeRun{Run: "first"},
		},
		want: event.CodeStaleVerdict, since: command.LevelChanges, before: "done",
	}, {
		name:     "a call has ended if its answer is deleted",
		commands: slices.Concat(decided, commands{batch(t, "answer", finished), command.DeleteRun{Run: "answer"}, waitForChild}),
		want:     "waits for host",
	}, {
		name: "a caller wakes when its child's question is deleted with another run",
		commands: slices.Concat(childRaises, commands{
			waitForChild, command.CreateRun{Run: "other", Thread: thread, Started: begins}, batch(t, "other", interruptedEnd("q")), command.DeleteRun{Run: "other"}, look("main"),
		}),
		want: "waits for host", since: command.LevelChanges, before: "waits for calls",
	}, {
		name:     "a caller wakes after the answer to a question that its child has asked again",
		commands: slices.Concat(childRaises, commands{waitForChild}, raisesAgain(""), commands{decideAgain, batch(t, "again", finished), look("main")}),
		want:     "waits for host", since: command.LevelLifetimes, before: "waits for calls",
	}, {
		name:     "a call goes on while a repeated question is pending",
		commands: slices.Concat(childRaises, raisesAgain(""), commands{waitForChild}),
		want:     "waits for calls",
	}, {
		name:     "a cancel closes a repeated question",
		commands: slices.Concat(childRaises, raisesAgain(""), commands{command.CancelRun{Run: "main"}, decideAgain}),
		want:     event.CodeInterruptNotPending, since: command.LevelLifetimes, before: "waits for host",
	}, {
		name:     "a call ends when another agent replaces its question",
		commands: slices.Concat(childRaises, commands{waitForChild}, raisesAgain("other"), commands{look("main")}),
		want:     "waits for host", since: command.LevelLifetimes, before: "waits for calls",
	}, {
		name: "a call ends when one question is replaced and the other one is deleted",
		commands: slices.Concat(childRaises, commands{
			command.CreateRun{Run: "first", Thread: thread, Started: approves("q")}, batch(t, "first", interruptedEnd("o", "p")),
			command.CreateRun{Run: "second", Thread: thread, Started: approves("p")}, batch(t, "second", interruptedEnd("q")), waitForChild,
		}, raisesAgain("other"), commands{command.DeleteRun{Run: "first"}, look("main")}),
		want: "waits for host", since: command.LevelLifetimes, before: "waits for calls",
	}, {
		name: "a restore fences the epoch that comes next in its backup",
		commands: commands{
			command.Refound{ClusterID: "restored"}, command.LeaderStart{Term: 2},
			command.AcquireLock{Name: "lock", Holder: "h", LeaseMs: 1000}, command.ReleaseLock{Name: "lock", Epoch: 1},
		},
		want: event.CodeFenced, since: command.LevelLifetimes, before: "done",
	}, {
		name: "a question stays closed after a cancel, also if the caller is deleted",
		commands: slices.Concat(decided, commands{
			acquire("answer"), command.CancelRun{Run: "main"}, write("main", finished), command.DeleteRun{Run: "main"}, write("answer", failed), decideAgain,
		}),
		want: event.CodeInterruptNotPending, since: command.LevelJobs, before: "waits for host",
	}, {
		name: "a cancel spares the call of another run, also if the child is deleted",
		commands: slices.Concat(commands{batch(t, "older", inThread("older"))}, decided, commands{
			command.DeleteRun{Run: child}, command.CancelRun{Run: "older"}, look("answer"),
		}),
		want: "waits for host",
	}, {
		name: "a steal needs a place if the run has given up its own",
		commands: slices.Concat(running, commands{
			command.SetSlot{Run: "main", Epoch: 1, Yield: true}, command.CreateRun{Run: "other", Thread: "t", Started: begins, Limit: one}, acquire("other"),
			command.AcquireLease{Run: "main", Holder: "next", LeaseMs: 1000, Steal: true},
		}),
		want: event.CodeNotReady, since: command.LevelEndings, before: "running",
	}, {
		name:     "a run exceeds the concurrency to free its limit for the child of another agent",
		commands: append(deadlockOfALimit(t), acquire("keeper")),
		want:     "running", since: command.LevelLifetimes, before: event.CodeNotReady,
	}, {
		name: "a retry takes its question back from a message that no host has seen",
		commands: slices.Concat(running, commands{
			command.CreateRun{Run: "message", Thread: "t", Started: begins, Enqueue: true}, raise("asker", "q"),
			batch(t, "answer", resumingStart("resolved", "q"), failed), write("main", finished),
			command.CreateRun{Run: "retry", Thread: "t", Parent: "answer", Retry: true, Started: approves("q")},
		}),
		want: "waits for host", since: command.LevelEndings, before: event.CodeInterruptNotPending,
	}, {
		name:     "a forced retry passes the idle run that it names",
		commands: slices.Concat(failedJob, commands{batch(t, "idle", inThread("idle"), finished), passing}),
		want:     "waits for host", since: command.LevelIdleRuns, before: event.CodeNotRetryable,
	}, {
		name:     "a run ends after a forced retry was planned",
		commands: slices.Concat(failedJob, commands{batch(t, "idle", inThread("idle"), finished), batch(t, "next", inThread("next"), finished), passing}),
		want:     event.CodeNotRetryable,
	}, {
		name:     "an idle run is deleted after a forced retry was planned",
		commands: slices.Concat(failedJob, commands{batch(t, "idle", inThread("idle"), finished), command.DeleteRun{Run: "idle"}, passing}),
		want:     event.CodeNotRetryable,
	}, {
		name: "a user answers a call that a writer has given to another agent",
		commands: slices.Concat(childRaises, commands{
			command.CreateRun{Run: "answer", Thread: thread, Started: approves("q"), Agent: "other"}, batch(t, "answer", interruptedEnd("p")),
			command.CreateRun{Run: "next", Thread: thread, Started: approves("p"), Sender: user},
		}),
		want: "waits for host",
	}, {
		name: "a user cannot retry another agent in a child's thread",
		commands: slices.Concat(childRaises, commands{
			command.CreateRun{Run: "other", Thread: thread, Started: begins, Agent: "other"}, batch(t, "other", failed),
			command.CreateRun{Run: "retry", Thread: thread, Parent: "other", Retry: true, Started: begins, Sender: user},
		}),
		want: new(event.DecisionForbidden).Code(), since: command.LevelEndings, before: "waits for host",
	}, {
		name: "a user cannot answer two agents at once through a stream",
		commands: commands{
			raise("asker", "q"), command.CreateRun{Run: "other", Thread: "t", Started: begins, Agent: "other"}, batch(t, "other", interruptedEnd("p")),
			&command.OpenRunStream{Run: "answer", Sender: user, Messages: command.RunMessages{Events: []event.Event{ev(t, resumingStart("resolved", "q", "p"))}}},
		},
		want: new(event.DecisionForbidden).Code(), since: command.LevelEndings, before: "waits for host",
	}, {
		name: "a cancel wakes a run that has too much to close at once",
		commands: slices.Concat(running, commands{
			write("main", openMessages...), &command.ReleaseToWait{Run: "main", Epoch: 1, Message: true}, command.CancelRun{Run: "main"},
		}),
		want: "waits for host",
	}, {
		name: "a message wakes a run when the one for another agent before it is cancelled",
		commands: slices.Concat(running, commands{
			command.CreateRun{Run: "other", Thread: "t", Started: begins, Enqueue: true, Agent: "other"},
			command.CreateRun{Run: "message", Thread: "t", Started: begins, Enqueue: true},
			&command.ReleaseToWait{Run: "main", Epoch: 1, Message: true}, command.CancelRun{Run: "other"}, look("main"),
		}),
		want: "waits for host",
	}, {
		name: "a question that was asked again outlives its first run",
		commands: commands{
			raise("old", "p"), raise("first", "q"), command.DeleteRun{Run: "old"}, raise("second", "q"), command.DeleteRun{Run: "first"},
			command.CreateRun{Run: "answer", Thread: "t", Started: approves("q")},
		},
		want: "waits for host",
	}, {
		name: "a question ends with its run after another deletion",
		commands: commands{
			raise("old", "p"), command.DeleteRun{Run: "old"}, raise("asker", "q"), command.DeleteRun{Run: "asker"},
			command.CreateRun{Run: "answer", Thread: "t", Started: approves("q")},
		},
		want: event.CodeInterruptNotPending,
	}, {
		name:     "an append needs an event",
		commands: slices.Concat(running, commands{write("main")}),
		want:     event.CodeInvalidEvent,
	}}
}

// outcome returns the code of a refusal, or what the run of a result does.
func outcome(r command.Result) string {
	switch {
	case r.Refusal != nil:
		return r.Refusal.Code()
	case r.Run == nil:
		return "done"
	case r.Appended.Duplicate:
		return "duplicate"
	case r.Run.Wait != nil:
		return "waits for " + string(r.Run.Wait.For)
	}
	return string(r.Run.Status)
}

// outcomes returns the expected outcome for each level at which the situation is tried.
func (s *situation) outcomes() map[event.Level]string {
	all := map[event.Level]string{event.LevelCurrent: s.want}
	if s.since > 0 {
		all[s.since-1], all[s.since] = s.before, s.want
	}
	return all
}

// log returns all commands in one entry, after the entry that sets the level.
func (s *situation) log(level event.Level) []*raft.Log {
	return []*raft.Log{entryAt(1, command.RaiseLevel{Level: level}), entryAt(2, s.commands...)}
}

func TestRareSituations(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, s := range situations(t) {
		for level, want := range s.outcomes() {
			t.Run(fmt.Sprint(s.name, "/level=", level), func(t *testing.T) {
				m := open(t, "")
				defer m.close(t)
				results := m.ApplyBatch(s.log(level))[1].([]command.Result)
				for i, r := range results[:len(results)-1] {
					if r.Refusal != nil {
						t.Fatalf("command %d, %s: %v", i, s.commands[i].Kind(), r.Refusal)
					}
				}
				if got := outcome(results[len(results)-1]); got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		}
	}
}

// Only a cluster that may have step records with the old prompts notes the time of its upgrade, and only once.
func TestTimeOfTheUpgrade(t *testing.T) {
	t.Parallel()
	for to, timeOf := range map[event.Level]func(*command.Roster) event.Time{
		command.LevelLifetimes:     func(r *command.Roster) event.Time { return r.UpgradedAt },
		command.LevelConversations: func(r *command.Roster) event.Time { return r.ConversationsAt },
		command.LevelSnapshotOrder: func(r *command.Roster) event.Time { return r.SnapshotOrderAt },
		command.LevelOutcomes:      func(r *command.Roster) event.Time { return r.OutcomesAt },
		command.LevelSafeDefaults:  func(r *command.Roster) event.Time { return r.SafeDefaultsAt },
	} {
		for from, want := range map[event.Level]event.Time{command.LevelSteps - 1: 0, command.LevelSteps: 1002, to - 1: 1002} {
			m := open(t, "")
			for _, level := range []event.Level{from, to, to} {
				m.do(t, command.RaiseLevel{Level: level})
			}
			if got := timeOf(m.Roster()); got != want {
				t.Errorf("from level %d to %d: the time is %d, want %d", from, to, got, want)
			}
			m.close(t)
		}
	}
}
