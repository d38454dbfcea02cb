package workload

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
)

// The moves of hosts.

func appending(w *Workload, r event.Run, raws ...string) *command.Append {
	c := &command.Append{Run: r.RunID, Events: parse(raws...), Expect: sometimes(w, 4, &r.Tail), Producer: w.producer()}
	if r.Epoch > 0 {
		c.Epoch = &r.Epoch
	}
	if c.Producer != nil {
		c.BodyHash = command.HashBody(c.Events)
	}
	return c
}

// appendTo sends events to an open run, through one of the two protocols.
func appendTo(w *Workload, r event.Run, raws ...string) {
	if r.Tail == 0 {
		raws = append([]string{of(w, started, started, resuming(w, r.ThreadID))}, sometimes(w, 2, raws)...)
	}
	if w.uses(runStreams, 3) {
		w.send(&command.AppendRunStream{Run: r.RunID, Epoch: &r.Epoch, Messages: command.RunMessages{Events: parse(raws...)}})
	} else {
		w.send(appending(w, r, raws...))
	}
}

func appendToAny(w *Workload, raws ...string) {
	if r, ok := w.run(of(w, held, writable)); ok {
		appendTo(w, r, raws...)
	}
}

func write(w *Workload) { appendToAny(w, content(w)...) }
func end(w *Workload)   { appendToAny(w, of(w, finished, finished, failed, failed, cancelled)) }
func fail(w *Workload)  { appendToAny(w, failed) }
func raise(w *Workload) { appendToAny(w, raising(w)) }

func acquisition(w *Workload, r event.Run) command.AcquireLease {
	return command.AcquireLease{
		Run: r.RunID, Holder: w.holder(), LeaseMs: 1000, Key: w.key(), IfEpoch: sometimes(w, 3, &r.Epoch),
		Agent: r.Agent + sometimes[event.AgentName](w, 20, "a"), KnowsRetries: w.uses(retries, 1) && !w.oneIn(10),
	}
}

func acquire(w *Workload) {
	if r, ok := w.run(free); ok {
		w.send(acquisition(w, r))
	}
}

func steal(w *Workload) {
	if r, ok := w.run(held); ok {
		c := acquisition(w, r)
		c.IfEpoch, c.Steal = &r.Epoch, !w.oneIn(4)
		w.send(c)
	}
}

func changeLease(w *Workload) {
	if r, ok := w.run(func(r event.Run) bool { return open(r) && r.Epoch > 0 }); ok {
		w.sendOne(command.ReviveLease{Run: r.RunID, Epoch: r.Epoch, LeaseMs: of[int64](w, 0, 1000, 3000)},
			command.ReleaseLease{Run: r.RunID, Epoch: r.Epoch, TakeoverMs: w.ms()})
	}
}

// Lock is the name of the only lock.
const Lock = "l"

func lock(w *Workload) {
	l, _ := w.state.Lock(Lock)
	c := command.AcquireLock{Name: Lock, Holder: w.holder(), LeaseMs: 1000, Key: w.key()}
	w.sendOne(c, c, command.ReleaseLock{Name: Lock, Epoch: l.Epoch}, command.ExpireLock{Name: Lock, Epoch: l.Epoch})
}

func callID(w *Workload) childrun.CallID { return childrun.CallOf(fmt.Sprint(w.rnd.IntN(4))) }

func call(w *Workload) {
	r, ok := w.run(held)
	thread := callID(w).Thread(r.ThreadID)
	if !ok || !w.has(command.LevelClaims) || len(thread) > event.MaxIDBytes {
		return
	}
	if w.oneIn(20) { // a user chooses the ids of a call
		c := creation(w, thread, started)
		c.Run = w.note(of(w, c.Run, event.RunID(thread)))
		w.send(c)
		return
	}
	c := command.CreateRun{
		Run: w.note(event.RunID(thread)), Thread: thread, Started: &parse(started)[0], Grammar: event.GrammarStrict,
		Caller: r.RunID, CallerEpoch: r.Epoch, RetainMs: r.RetainMs,
	}
	if chooseHosts(w, &c); w.uses(timeouts, 2) {
		c.TimeoutMs = of[int64](w, 500, 3000)
	}
	if w.uses(deferrals, 3) {
		c.DeferOn = of(w, event.EveryEnd, 1+event.StatusSet(w.rnd.IntN(int(event.EveryEnd))))
		if w.uses(deferAppends, 2) {
			c.Append = &event.Batch{Run: r.RunID, Epoch: &r.Epoch, Events: parse(deferRecords...)}
			c.Append.Producer = &event.Producer{ID: "defers", Epoch: uint64(r.Epoch), Seq: of[uint64](w, 0, 0, 1)}
			c.Append.BodyHash = command.HashBody(c.Append.Events)
		}
	}
	w.send(c)
}

// deferRecords are the records of a step that defers a child.
var deferRecords = []string{
	`{"type":"RAW","source":"runlog.record","event":{"begin":"clean#1"}}`,
	`{"type":"RAW","source":"runlog.record","event":{"step":"clean#1","value":null}}`,
}

// raiseInCall lets a child raise an interrupt. If it has done that, another run in its thread raises one, often with the same id.
func raiseInCall(w *Workload) {
	r, ok := w.run(func(r event.Run) bool { return r.CallerRunID != "" && (writable(r) || r.Status == event.StatusWaiting) })
	if !ok {
		return
	}
	if r.Ended {
		reply := command.CreateRun{Run: w.newRun(), Thread: r.ThreadID, Started: &parse(started)[0], Agent: of(w, r.Agent, w.agent())}
		w.send(reply)
		r = event.Run{RunID: reply.Run, Tail: 1}
	}
	appendTo(w, r, raising(w))
}

func wait(w *Workload) {
	r, ok := w.run(held)
	if !ok {
		return
	}
	c := &command.ReleaseToWait{Run: r.RunID, Epoch: r.Epoch, Until: sometimes(w, 2, w.soon()), Message: w.oneIn(2)}
	for range 2 {
		if id := callID(w); w.head(event.RunID(id.Thread(r.ThreadID))).Status != "" || w.oneIn(20) {
			c.Calls = append(c.Calls, id)
		}
	}
	w.send(c)
}

func takeMessage(w *Workload) {
	r, ok := w.run(held)
	if !ok || !w.has(command.LevelSteps) {
		return
	}
	inbox, _ := w.state.Inbox(context.Background(), r.RunID) // an unknown run has none
	takes := sometimes(w, 8, []string{string(event.TakeRecord(1))})
	for _, queued := range inbox[:min(len(inbox), of(w, 1, 2))] {
		takes = append(takes, string(event.TakeRecord(queued.Ordinal)))
	}
	if len(takes) > 0 {
		appendTo(w, r, takes...)
	}
}

func setSlot(w *Workload) {
	if r, ok := w.run(func(r event.Run) bool { return open(r) && r.Epoch > 0 && r.Limit != nil }); ok {
		w.send(command.SetSlot{Run: r.RunID, Epoch: r.Epoch, Yield: w.oneIn(2)})
	}
}

func giveBack(w *Workload) {
	if r, ok := w.run(held); ok {
		w.send(command.GiveBack{Run: r.RunID, Epoch: r.Epoch, Instance: command.InstanceOf(string(w.holder())), Message: "no step"})
	}
}
