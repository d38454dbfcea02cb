package command

import "github.com/runlog/runlog/event"

// This file has the [Dispatch], the scheduler's state of one run. With it, runs serve as the jobs of a job queue.

// Turn is the state of a run in the queue of its thread. The numbers are stored.
type Turn uint8

// The values of a [Turn].
const (
	TurnCome    Turn = 0 // the run has had its turn, or was never queued
	TurnQueued  Turn = 1 // it waits for older runs
	TurnSkipped Turn = 2 // it was cancelled before its turn, another run has taken its messages, or it is a deferred child that was not needed
	TurnPassed  Turn = 3 // it ended without any work, and an earlier run's retry has bypassed it
)

// Dispatch is what the cluster keeps about a run to decide which host gets it, and when. Most runs have the zero value,
// and then a nil pointer stands for it. A value is shared, so it is never changed in place.
type Dispatch struct {
	Agent   event.AgentName
	Limit   event.Limit // without a key: none
	StartAt event.Time
	// Await is set while the run waits for its start time, or after a [ReleaseToWait].
	Await Await
	Slot  SlotState // the state of its concurrency slot
	Turn  Turn
	// HoldsQueue is set for an enqueued run with a start time. While it waits for that time, later enqueued runs wait for it.
	HoldsQueue bool
	// TakenBy is the run whose inbox has taken the messages of this one.
	TakenBy event.RunID
	// Caller is the run that has called this one, or that has called the run whose interrupt this one resumes.
	Caller event.RunID
	// NewestChild is the order of creation of the last run that this one has called, or 0.
	NewestChild uint64
	// NewestInterrupted is set while the run is queued. It is the stream id of the newest run that had a pending interrupt when this
	// run was created. When this run gets its turn, the interrupts of newer runs are cancelled.
	NewestInterrupted [16]byte
	// Hosted says that a host has acquired the run after its creation, and has written the first event. Such a run belongs to
	// that host, and no claim gets it.
	Hosted bool
	// TakenOver says that a claim has got the run after the death of a host. From then on, Apply looks for progress in its
	// events. HasSteps says that it has seen a step record there.
	TakenOver, HasSteps bool
	GivenBack           GivenBack // the hosts whose code could not follow its step records
	Suspicion                     // the evidence that it crashes its hosts
	Ending                        // its timeouts, why it is stopped, and the state of a deferred child
	event.Job                     // what it passes on to children and retries, such as its priority
}

// OrZero returns the value that d stands for.
func (d *Dispatch) OrZero() Dispatch {
	if d == nil {
		return Dispatch{}
	}
	return *d
}

// Limited reports whether the run has a limit.
func (d *Dispatch) Limited() bool { return d != nil && d.Limit.Key != "" }

// Deferred reports whether the run waits for its thread, or for what Await names. This covers more than deferred children.
func (d *Dispatch) Deferred() bool { return d != nil && (d.Turn == TurnQueued || d.Await != Await{}) }

// HasSlotWith reports whether a run with that lease has a concurrency slot. Otherwise it must wait for one before it
// gets a host. It has one if its lease is held, or has expired ("lapsed") and the run has kept its slot.
func (d *Dispatch) HasSlotWith(lease event.LeaseState) bool {
	return lease == event.LeaseStateHeld || lease == event.LeaseStateLapsed && (d == nil || d.Slot != SlotLeft)
}

// SlotWith returns how a run counts in its limit, if its lease is held or has expired. With [SlotTaken] it uses a slot, and
// with [SlotYielded] it does not. An expired lease keeps a slot for the next host, unless the run had none when the lease
// expired ([SlotLeft]).
func (d *Dispatch) SlotWith(lease event.LeaseState) SlotState {
	switch {
	case d.Slot == SlotLeft: // it has no slot, even if its host has come back and holds the lease again
		return SlotYielded
	case lease != event.LeaseStateHeld:
		return SlotTaken
	}
	return d.Slot
}

// TimedOut reports whether the run must end as failed, with [event.CodeRunTimeout].
func (d *Dispatch) TimedOut() bool { return d != nil && d.Stop == event.StopTimeout }

// AwaitStart returns what a run waits for if it gets its turn at the time now: its start time, or nothing if that has come.
func (d *Dispatch) AwaitStart(now event.Time) Await {
	if d.StartAt > now {
		return Await{Until: d.StartAt}
	}
	return Await{}
}

// QueuedOrSkipped reports whether the run waits in its thread's queue, or has ended without getting its turn. Then no agent has
// seen its messages, and they are in no history.
func (d *Dispatch) QueuedOrSkipped() bool {
	return d != nil && (d.Turn == TurnQueued || d.Turn == TurnSkipped)
}

// Passed reports whether the forced retry of an earlier run has bypassed this one: see [retries.Note.Passed]. Then the messages
// of this run are not on the retry's branch.
func (d *Dispatch) Passed() bool { return d != nil && d.Turn == TurnPassed }

// Wait returns what an open run without a host waits for. It knows neither pauses nor whether the run's limit is reached.
func (d *Dispatch) Wait() event.Wait {
	switch {
	case !d.Deferred():
		return event.Wait{For: event.WaitHost}
	case d.Turn == TurnQueued:
		return event.Wait{For: event.WaitThread}
	}
	return d.Await.Wait()
}
