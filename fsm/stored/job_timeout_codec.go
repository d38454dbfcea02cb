package stored

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// An [command.Ending] is the part of a run's head that has its timeouts, and its state as a child. A child is a run that another
// run, its caller, has created. A deferred child starts only when its caller has ended, for example to clean up. The Ending is
// embedded in the run's [command.Dispatch]. This file has its stored form, and the methods that read it.

// hasEnding reports whether d has values that only a head of [headVersionEnding] or later can store.
func hasEnding(d *command.Dispatch) bool {
	return d != nil && (d.Ending != command.Ending{} || d.Await.Caller)
}

// encodeEnding writes the Ending of d, and d.Await.Caller.
//
// Layout:
//
//   - Timeout and CallTimeout: the length in ms and the end, varint each
//   - Stop, what has stopped the run: u8 (0 nothing, 1 caller, 2 timeout, 3 expiry)
//   - Work, the first run of its resumes and retries: str
//   - Interrupted, it is a child with pending interrupts: flag; ExpiresAt, their first expiry: varint
//   - DeferOn, the caller's statuses on which a deferred child starts: statuses
//   - Await.Caller, it waits for the end of its caller: flag; CallerStatus: u8
//   - Cleanups, the deferred children that its failure or cancel has started: uvarint
//   - Forced, it is a forced retry: flag
func encodeEnding(e *Encoder, d *command.Dispatch) {
	for _, t := range [...]command.Timeout{d.Timeout, d.CallTimeout} {
		e.Varint(t.Ms)
		e.Varint(int64(t.At))
	}
	e.Byte(byte(d.Stop))
	e.Text(string(d.Work))
	e.Flag(d.Interrupted)
	e.Varint(int64(d.ExpiresAt))
	e.Byte(byte(d.DeferOn))
	e.Flag(d.Await.Caller)
	// CallerStatus is empty until the caller has ended. That is stored as "running".
	e.Byte(NumberOf(Statuses, cmp.Or(d.CallerStatus, event.StatusRunning)))
	e.Uvarint(uint64(d.Cleanups))
	e.Flag(d.Forced)
}

func decodeEnding(d *Decoder, v *command.Dispatch) {
	for _, t := range [...]*command.Timeout{&v.Timeout, &v.CallTimeout} {
		t.Ms, t.At = d.Varint(), event.Time(d.Varint())
	}
	if v.Stop = event.Stop(d.Byte()); v.Stop > event.StopExpiry {
		d.Fail()
	}
	v.Work, v.Interrupted, v.ExpiresAt = event.RunID(d.Text()), d.Flag(), event.Time(d.Varint())
	v.DeferOn, v.Await.Caller = event.StatusSet(d.Byte()), d.Flag()
	if status := readEnum(d, Statuses); status != event.StatusRunning {
		v.CallerStatus = status
	}
	v.Cleanups, v.Forced = int(d.Uvarint()), d.Flag()
}

// Caller returns the run that has called this one, or "".
func (h *Head) Caller() event.RunID {
	if h.Dispatch == nil {
		return ""
	}
	return h.Dispatch.Caller
}

// Work returns the run with which the chain of resumes and retries began. For most runs, this is the run itself.
func (h *Head) Work() event.RunID { return cmp.Or(h.Dispatch.OrZero().Work, h.First(), h.ID) }

// Interrupted reports whether the run is a child with pending interrupts.
func (h *Head) Interrupted() bool { return h.Dispatch != nil && h.Dispatch.Interrupted }

// Undecided reports whether the run is a child that has ended with an interrupt and got no decision in time, so that its call has
// failed.
func (h *Head) Undecided() bool {
	return h.Status == event.StatusWaiting && h.Dispatch != nil && (h.Dispatch.Stop == event.StopTimeout || h.Dispatch.Stop == event.StopExpiry)
}

// Deadline returns when the cluster must stop the run or close its interrupts, and why. The time is 0 if it never comes.
func (h *Head) Deadline() (event.Time, event.Stop) {
	switch d := h.Dispatch; {
	case d == nil:
	// An open run has the earlier of its own timeout and that of its call, until it is cancelled.
	case h.Status == event.StatusRunning && !h.CancelRequested:
		return d.FirstTimeout().At, event.StopTimeout
	// A child that waits for a decision has the expiry of its first interrupt, or the timeout of its call if that is earlier.
	case d.Interrupted && d.ExpiresAt != 0 && (d.CallTimeout.At == 0 || d.ExpiresAt < d.CallTimeout.At):
		return d.ExpiresAt, event.StopExpiry
	case d.Interrupted:
		return d.CallTimeout.At, event.StopTimeout
	}
	return 0, event.StopNone
}

// showEnding adds to a view what can end the run, and what has stopped it.
func (h *Head) showEnding(v *event.Run) {
	if d := h.Dispatch; d != nil {
		t := d.FirstTimeout()
		v.TimeoutMs, v.TimeoutAt, v.StoppedBy = t.Ms, t.At, d.Stop
		v.DeferOn, v.CallerStatus, v.Forced = d.DeferOn, d.CallerStatus, d.Forced
	}
}
