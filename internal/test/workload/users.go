package workload

import (
	"cmp"
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The moves of those who create, resume, cancel and delete runs.

func create(w *Workload) {
	c := creation(w, w.thread(), started)
	if c.Started != nil && w.has(command.LevelSafeDefaults) && w.oneIn(6) {
		c.Parent, c.Started = c.Run, &parse(of(w, started, `{"type":"RUN_STARTED","metadata":{"runlog.independent":true}}`))[0]
	}
	w.sendIfNew(c.Run, c)
}

// sendIfNew sometimes sends a command twice, under the condition that its run does not exist.
func (w *Workload) sendIfNew(run event.RunID, c command.Command) {
	if w.has(command.LevelLifetimes) && w.uses(conditions, 2) {
		c = &command.Conditional{If: command.Condition{Run: run, Unless: &command.Exclusion{}}, Command: c}
		w.send(c)
	}
	w.send(c)
}

// creation draws a run that has its host from the start, that is empty, or that waits for a claim.
func creation(w *Workload, thread event.ThreadID, first string) command.CreateRun {
	c := command.CreateRun{
		Run: w.newRun(), Thread: thread, Started: &parse(first)[0], Key: w.key(), TakeoverMs: w.ms(), Sender: w.sender(),
		Grammar: of(w, event.GrammarStrict, event.GrammarStrict, event.GrammarLenient), Metadata: sometimes(w, 6, []byte(`{"a":1}`)),
	}
	w.firstEvents[c.Run] = first
	if w.uses(retention, 3) {
		c.RetainMs = w.ms()
	}
	if w.uses(timeouts, 3) {
		c.TimeoutMs = of[int64](w, 500, 3000)
	}
	if w.has(command.LevelSafeDefaults) && w.oneIn(10) {
		c.Recorded = event.RecordedTimes{StartedAt: of(w, 0, 1, w.soon()), DurationMs: w.ms()}
	}
	switch w.rnd.IntN(12) {
	case 0, 1:
		c.Holder, c.LeaseMs, c.RejectBusy = w.holder(), 1000, w.oneIn(4)
	case 2:
		c.Started, c.LeaseMs = nil, sometimes[int64](w, 8, command.UnscopedID)
	default:
		chooseHosts(w, &c)
		chooseTurn(w, &c)
	}
	return c
}

func chooseHosts(w *Workload, c *command.CreateRun) {
	if w.uses(claims, 2) || w.uses(senders, 2) || w.uses(jobs, 2) {
		c.Agent = w.agent()
	}
	if w.uses(limits, 1) {
		c.Limit = of(w, event.Limit{}, event.Limit{Key: "k", Max: 1}, event.Limit{Key: "k", Max: 2}, event.Limit{Key: "l", Max: 1})
	}
}

func chooseTurn(w *Workload, c *command.CreateRun) {
	if w.uses(queues, 1) {
		c.Interrupt = w.oneIn(8)
		c.Enqueue = !c.Interrupt && !w.oneIn(5)
	}
	if w.uses(waits, 5) {
		if c.StartAt = w.soon(); w.uses(timeouts, 2) {
			c.SentAt = c.StartAt - 300
		}
	}
	if w.uses(jobs, 3) {
		c.Job = event.Job{KeepWaiting: w.oneIn(2), Priority: of(w, "", event.PriorityHigh, event.PriorityLow)}
	}
}

func createByAppend(w *Workload) {
	thread := w.thread()
	first := of(w, started, beginning(w, thread, ""), beginning(w, thread, ""), resuming(w, thread))
	c := appending(w, event.Run{RunID: w.newRun(), Epoch: sometimes[event.Epoch](w, 20, 1), Tail: sometimes[event.Offset](w, 4, 1)},
		append([]string{first}, of(w, nil, content(w), []string{finished})...)...)
	c.Sender, w.firstEvents[c.Run] = w.sender(), first
	w.sendIfNew(c.Run, c)
}

func createAgain(w *Workload) {
	if r, ok := w.run(open); ok {
		w.send(command.CreateRun{
			Run: r.RunID, Thread: of(w, r.ThreadID, r.ThreadID, "t"), Holder: of(w, "", w.holder(), w.holder()), LeaseMs: 1000,
			TakeoverMs: w.ms(), Key: w.key(), KnowsRetries: w.uses(retries, 2),
		})
	}
}

func decide(w *Workload) {
	if r, ok := w.run(func(r event.Run) bool { return r.Status == event.StatusWaiting }); ok {
		w.send(creation(w, r.ThreadID, resuming(w, r.ThreadID)))
	}
}

// retry repeats the decisions of the failed run, as the gateway does.
func retry(w *Workload) {
	r, ok := w.run(func(r event.Run) bool { return r.Status == event.StatusFailed || r.Status == event.StatusLost })
	if !ok || !w.has(command.LevelRetries) {
		return
	}
	first := cmp.Or(w.firstEvents[r.RunID], started)
	c := command.CreateRun{
		Run: w.newRun(), Thread: r.ThreadID, Parent: r.RunID, Retry: true, Started: &parse(first)[0], Grammar: event.GrammarStrict,
		Sender: w.sender(), Force: w.uses(deferrals, 2),
	}
	if c.Force && first == started && w.has(command.LevelIdleRuns) {
		passed, _ := json.Marshal(newest(w.runs, 10)) // it is plain data
		c.Started = &parse(`{"type":"RUN_STARTED","metadata":{"runlog.retry":{"passed":` + string(passed) + `}}}`)[0]
	}
	if w.firstEvents[c.Run] = first; w.oneIn(30) {
		c.Run = r.RunID
	}
	if w.uses(deferrals, 4) {
		c.Deferred = []command.DeferredChild{{Run: w.note(event.RunID(callID(w).Thread(r.ThreadID))), Started: parse(started)[0], On: event.EveryEnd}}
	}
	w.send(c)
}

func cancel(w *Workload) {
	if w.has(command.LevelChanges) && w.oneIn(3) {
		if r, ok := w.run(exists); ok {
			w.send(command.CancelWithInterrupts{Run: r.RunID, WithinMs: 700})
		}
		return
	}
	if r, ok := w.run(open); ok {
		w.send(command.CancelRun{Run: r.RunID, WithinMs: of[int64](w, 0, 700)})
	}
}

func patch(w *Workload) {
	r, ok := w.run(exists)
	if !ok {
		return
	}
	change := []byte(of(w, `{"a":1}`, `{"a":null}`, `{"b":{"c":2}}`))
	c := command.PatchRun{Run: r.RunID, Epoch: sometimes(w, 2, &r.Epoch), Patch: change}
	if w.uses(retention, 1) {
		c.Patch, c.Retain = sometimes(w, 2, change), &command.RetainPatch{Ms: of(w, w.ms(), new(event.RetainForever))}
	}
	w.sendIf(command.Condition{Run: r.RunID}, command.StreamVersion{Tail: r.Tail, Closed: r.Ended},
		of[command.Command](w, c, c, command.PatchThread{Thread: w.thread(), Patch: change}))
}

func deleteRun(w *Workload) {
	if r, ok := w.run(ended); ok {
		c := command.DeleteRun{Run: r.RunID}
		w.sendOne(c, c, command.DeleteRun{Run: cmp.Or(r.CallerRunID, r.RetryOf, r.RunID)}, command.DeleteThread{Thread: r.ThreadID})
	}
}
