package workload

import (
	"context"
	"crypto/sha256"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The moves of the leader. It does not wait until a time is over, so Apply must reject many of its verdicts.

func expireLease(w *Workload) {
	if r, ok := w.run(held); ok {
		w.send(command.ExpireLease{Run: r.RunID, Epoch: r.Epoch, Tail: r.Tail})
	}
}

func expire(w *Workload) {
	if r, ok := w.run(writable); ok {
		w.send(command.ExpireRun{Run: r.RunID, Epoch: r.Epoch, Tail: r.Tail, MaxBytes: w.maxBytes()})
	}
}

func failGivenBack(w *Workload) {
	if r, ok := w.run(func(r event.Run) bool { return open(r) && r.Lease != nil && r.Lease.State == event.LeaseStateReleased }); ok {
		w.send(command.FailGivenBack{Run: r.RunID, Epoch: r.Epoch, Tail: r.Tail, MaxBytes: w.maxBytes()})
	}
}

func enforceCancel(w *Workload) {
	if r, ok := w.run(func(r event.Run) bool { return open(r) && r.CancelRequested }); ok {
		w.send(command.EnforceCancel{Run: r.RunID, Epoch: r.Epoch, Tail: r.Tail, MaxBytes: w.maxBytes()})
	}
}

func claim(w *Workload) {
	c := &command.ClaimRuns{Holder: w.holder(), LeaseMs: 1000, TakeoverMs: 5000, MaxTakeovers: w.rnd.IntN(3), Key: event.IdempotencyKey{0, 1 + byte(w.rnd.IntN(50))}}
	for range of(w, 1, 1, 2) {
		if r, ok := w.run(free); ok {
			c.Agent, c.Picks = r.Agent, append(c.Picks, command.Pick{Run: r.RunID, Epoch: r.Epoch, Company: of(w, 0, 1, 1, 8)})
		}
	}
	if len(c.Picks) > 0 {
		w.send(c)
	}
}

func createAndClaim(w *Workload) {
	c, position := creation(w, w.thread(), started), len(w.commands)
	w.send(c)
	w.send(&command.ClaimNewRuns{Holder: w.holder(), Agent: c.Agent, LeaseMs: 1000, Key: w.key(), Runs: []command.NewRun{{Run: c.Run, Position: position}}})
}

func start(w *Workload) {
	if r, ok := w.run(func(r event.Run) bool { return r.Wait != nil && r.Wait.Until != 0 }); ok {
		w.send(command.StartRun{Run: r.RunID})
	}
}

func timeOut(w *Workload) {
	canTimeOut := func(r event.Run) bool {
		return r.StoppedBy == event.StopNone && (open(r) && r.TimeoutAt != 0 || r.Status == event.StatusWaiting && r.CallerRunID != "")
	}
	if r, ok := w.run(canTimeOut); ok {
		w.send(command.TimeOut{Run: r.RunID})
	}
}

func purge(w *Workload) {
	if r, ok := w.run(ended); ok {
		w.send(command.PurgeRun{Run: r.RunID, Newer: w.rnd.Uint64N(4)})
	}
}

// forget forgets a deleted run and the first positions of a thread. Sometimes a new run gets the id.
func forget(w *Workload) {
	thread := w.thread()
	for _, id := range newest(w.runs, 20) {
		if _, err := w.state.RunHead(context.Background(), id); !errors.Is(err, event.ErrRunDeleted) || w.oneIn(3) {
			continue
		}
		thread = of(w, thread, thread, event.ThreadID(id))
		if w.send(command.ForgetRun{Run: id}); w.oneIn(2) {
			w.send(command.CreateRun{Run: id, Thread: thread, Holder: w.holder(), LeaseMs: 1000})
		}
		break
	}
	hash := sha256.Sum256([]byte(thread))
	w.send(command.ForgetPositions{Thread: [16]byte(hash[:])})
}

func fire(w *Workload) {
	due, unusable := w.state.DueSchedules(10)
	if len(unusable) > 0 {
		panic(unusable[0])
	}
	for _, c := range due {
		if run := c.(*command.FireSchedule).Run; run != nil {
			w.note(run.Run)
		}
		w.send(c)
	}
}

func upload(w *Workload) {
	var older *command.PackID
	if len(w.packs) > 0 && w.oneIn(2) {
		older = new(of(w, newest(w.packs, 3)...))
	}
	if c := w.state.Upload(older); c != nil {
		w.packs = append(w.packs, c.Pack)
		w.send(c)
	}
}

func changeClock(w *Workload) { w.send(command.SetClock{AheadMs: of[int64](w, 0, 0, 1500, 60*minute)}) }
