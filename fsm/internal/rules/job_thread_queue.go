package rules

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the queue of a thread. A new run can wait until the older runs of its thread have ended. It is then queued
// ([event.TurnQueued]), and "gets its turn" when it is the oldest open run. The command that ends the run before it also gives it its
// turn, so the oldest open run is never queued.
//
// In stored names, an "answer" is a decision on an interrupt, and the "asker" (AskedBy) is the run that raised the interrupt. The
// option Interrupt of a new run is unrelated: it cancels the older runs of the thread.
//
// This file also gives a new run its dispatch, which is its state in the scheduler. A run that resumes an interrupt inherits four
// parts of it: the agent, the concurrency limit, the job options (such as the priority), and the caller, which is the run that
// has called it as a child.

// checkQueue refuses a run for which the queue of its thread has no room.
func checkQueue(tx *transaction, c *event.CreateRun) event.Refusal {
	if c.Enqueue && !c.Interrupt && len(tx.state.OpenRuns.Queued(c.Thread)) >= event.MaxQueuedRuns {
		return &event.QueueFull{Limit: event.MaxQueuedRuns}
	}
	return nil
}

// planRun decides which hosts can get a new run, and what it waits for. The run must not be in the state yet. checkEvents has
// accepted its first events.
func planRun(tx *transaction, r *stored.Run, c *event.CreateRun, events []event.Event) error {
	// A dispatch is for a run that a claim will get: it has no holder, and only its RUN_STARTED.
	if c.Holder != "" || len(events) != 1 {
		return nil
	}
	d := event.Dispatch{Agent: c.Agent, Limit: c.Limit, StartAt: startTime(tx, c), Caller: c.Caller, Job: c.Job}
	if err := inheritDispatch(tx, &d, r.Thread, events[0].Header.Dialogue); err != nil {
		return err
	}
	if (c.Enqueue || c.Interrupt) && len(tx.state.OpenRuns.InThread(r.Thread)) > 0 {
		pending, err := pendingInterrupts(tx, r.Thread)
		if err != nil {
			return err
		}
		d.Turn = event.TurnQueued
		// The user could already see the interrupts that are pending now, so [dismissInterrupts] later cancels only newer ones.
		// For that, record the newest run with a pending interrupt that the new run does not resume. AskedBy is the internal id of
		// a run, and such ids sort in order of creation.
		for _, i := range pending {
			if bytes.Compare(i.AskedBy[:], d.NewestAsker[:]) > 0 && !resumes(&events[0], i.ID) {
				d.NewestAsker = i.AskedBy
			}
		}
	} else {
		// The run has its turn at once. It waits only for its start time, if that has not come yet.
		d.Await = d.AwaitStart(tx.now)
	}
	r.SetDispatch(d)
	return nil
}

// resumes reports whether an event resumes an interrupt.
func resumes(e *event.Event, interrupt string) bool {
	return e.Header.Dialogue != nil && slices.ContainsFunc(e.Header.Dialogue.Answers, func(a event.Answer) bool { return a.InterruptID == interrupt })
}

// inheritDispatch gives a resuming run the agent, the limit, the job and the caller of the interrupted run.
func inheritDispatch(tx *transaction, d *event.Dispatch, thread event.ThreadID, refs *event.Dialogue) error {
	if refs == nil || len(refs.Answers) == 0 {
		return nil
	}
	pending, err := pendingInterrupts(tx, thread)
	interrupt := pending[stored.FingerprintOf(refs.Answers[0].InterruptID)]
	// The interrupt is not pending if a retry repeats a decision: see [repeatsDecision]. A retry inherits from the failed run.
	if interrupt == nil || err != nil {
		return err
	}
	interrupted, err := tx.state.RunOf(interrupt.AskedBy)
	if err == nil {
		inheritFrom(d, interrupted.Dispatch.OrZero())
	}
	return err
}

// inheritFrom copies the agent, the limit, the job options and the caller from another run's dispatch, where d has none of its own.
func inheritFrom(d *event.Dispatch, from event.Dispatch) {
	d.Agent, d.Limit = cmp.Or(d.Agent, from.Agent), cmp.Or(d.Limit, from.Limit)
	d.Job = d.Inheriting(from.Job)
	joinCall(d, from) // the caller, and the other fields of the call
}

// pendingInterrupts returns the open interrupts of a thread by the hash of their ids.
func pendingInterrupts(tx *transaction, thread event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
	t, err := tx.state.FindThread(thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := tx.state.InterruptsOf(&t, thread)
	pending := make(map[stored.Fingerprint]*stored.Interrupt)
	for id, i := range all {
		if i.Status == event.InterruptPending {
			pending[id] = i
		}
	}
	return pending, err
}

// interruptThread cancels the open runs of a thread that are older than r. It begins with the newest, so that none of them
// gets its turn meanwhile.
func interruptThread(tx *transaction, r *stored.Run) error {
	open := tx.state.OpenRuns.InThread(r.Thread)
	for _, o := range slices.Backward(slices.Clone(open[:len(open)-1])) {
		older, err := tx.state.RunOf(o.SID)
		if err == nil && !older.Ended() {
			_, err = requestCancel(tx, older, event.DefaultCancelWithinMs)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// passTurnOn is called after a run of the thread has ended. It gives the oldest open run its turn, if that run is queued.
//
// A retry adds a second case. Run A fails, the queued run B gets its turn, and the user retries A as run C. C goes before B,
// although it is newer. So B has had its turn, and waits again, for the end of C (Await.Retry). When C ends, B continues here.
func passTurnOn(tx *transaction, thread event.ThreadID) error {
	open := tx.state.OpenRuns.InThread(thread)
	// Continue in only two cases: the oldest run is queued, or it waits for a retry that has now ended.
	if len(open) == 0 || !open[0].Queued() && (!open[0].Await().Retry || waitsForLaterRetry(tx, open)) {
		return nil
	}
	r, err := tx.state.RunOf(open[0].SID)
	if err != nil {
		return err
	}
	tx.changes.Relabel(r) // dismissInterrupts can change the agent of r, so note the old entries of the index for removal
	d := *r.Dispatch
	if err := dismissInterrupts(tx, r, &d); err != nil {
		return err
	}
	d.Turn, d.NewestAsker, d.Await = event.TurnCome, stored.StreamID{}, d.AwaitStart(tx.now)
	if waitsForLaterRetry(tx, open) {
		d.Await = event.Await{Retry: true}
	}
	advanceDispatch(tx, writableRun(tx, r), d)
	return nil
}

// dismissInterrupts is called when the queued run r gets its turn. It cancels the interrupts that were raised, or have opened again,
// since r was created: the user has sent a message instead of a decision. No event records these cancellations, so they are not undone
// if r fails.
//
// It can also change d, the new dispatch of r. If the interrupted run is a child, its caller still waits for a result. r then
// takes the child's place, and inherits its dispatch.
func dismissInterrupts(tx *transaction, r *stored.Run, d *event.Dispatch) error {
	pending, err := pendingInterrupts(tx, r.Thread)
	if err != nil || len(pending) == 0 {
		return err
	}
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	// Interrupts of runs up to newestSeen were pending before r was created: see [planRun].
	newestSeen := r.Dispatch.NewestAsker
	if r.Dispatch.Await.Retry { // this is r's second turn, and the first has dismissed the older interrupts
		newestSeen = r.SID
	}
	for _, id := range stored.SortedKeys(pending) {
		i := *pending[id]
		interrupted, err := tx.state.RunOf(i.AskedBy)
		if err != nil {
			return err
		}
		// The interrupt is new to r if its run is newer than newestSeen, or is an older run that ended after r was created.
		if bytes.Compare(i.AskedBy[:], newestSeen[:]) > 0 || interrupted.EndedAt > r.StartedAt {
			i.Status, i.Answerer = event.InterruptCancelled, r.ID
			setInterrupt(tx, t, r.Thread, all, i)
			if from := interrupted.Dispatch.OrZero(); from.Caller != "" {
				inheritFrom(d, from)
			}
		}
	}
	return nil
}
