package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file has the stored form of the last part of a run's head. An [event.Job] has the run's options for the queue, such as its
// priority. An [command.GivenBack] lists the hosts that have given the run back, because their code does not fit its step records.
// Both are fields of the run's [command.Dispatch], which is all that decides which host gets the run, and when.

// A head of [headVersionJob] ends with these bits, and then with a value for each set bit except jobKeepsWaiting: see
// [encodeJob]. The bits are stored, so their order must stay.
const (
	jobKeepsWaiting = 1 << iota
	jobHasPriority
	jobIsScheduled
	jobWasGivenBack

	jobBitsEnd
)

// priorities are the numbers under which priorities are stored. Add only at the end.
var priorities = []event.Priority{event.PriorityLow, event.PriorityNormal, event.PriorityHigh}

// hasJob reports whether a dispatch needs [headVersionJob].
func hasJob(dispatch *command.Dispatch) bool { return dispatch != nil && jobBits(dispatch) != 0 }

func jobBits(dispatch *command.Dispatch) (bits uint64) {
	if dispatch.KeepWaiting {
		bits |= jobKeepsWaiting
	}
	if dispatch.Priority != "" {
		bits |= jobHasPriority
	}
	if dispatch.ScheduledAt != 0 {
		bits |= jobIsScheduled
	}
	if dispatch.GivenBack != (command.GivenBack{}) {
		bits |= jobWasGivenBack
	}
	return bits
}

// encodeJob writes a part of the head.
//
// Layout: bits uvarint (keepWaiting, has a priority, is scheduled, was given back); [priority u8 (0 low, 1 normal, 2
// high)]; [scheduledAt varint]; [instances bytes; epoch uvarint; message str; since varint; failed flag].
// instances is GivenBack.By, the ids of the hosts.
func encodeJob(e *Encoder, dispatch *command.Dispatch) {
	bits := jobBits(dispatch)
	e.Uvarint(bits)
	if bits&jobHasPriority != 0 {
		e.Byte(NumberOf(priorities, dispatch.Priority))
	}
	if bits&jobIsScheduled != 0 {
		e.Varint(int64(dispatch.ScheduledAt))
	}
	if g := &dispatch.GivenBack; bits&jobWasGivenBack != 0 {
		e.Text(string(g.By))
		e.Uvarint(uint64(g.Epoch))
		e.Text(g.Message)
		e.Varint(int64(g.Since))
		e.Flag(g.Failed)
	}
}

func decodeJob(d *Decoder, dispatch *command.Dispatch) {
	bits := d.Uvarint()
	// A head has this part only if a bit is set.
	if bits == 0 || bits >= jobBitsEnd {
		d.Fail()
	}
	dispatch.KeepWaiting = bits&jobKeepsWaiting != 0
	if bits&jobHasPriority != 0 {
		dispatch.Priority = readEnum(d, priorities)
	}
	if bits&jobIsScheduled != 0 {
		dispatch.ScheduledAt = event.Time(d.Varint())
	}
	if bits&jobWasGivenBack != 0 {
		dispatch.GivenBack = command.GivenBack{
			By: command.Refusers(d.Text()), Epoch: event.Epoch(d.Uvarint()), Message: d.Text(), Since: event.Time(d.Varint()), Failed: d.Flag(),
		}
		if dispatch.GivenBack.By == "" {
			d.Fail()
		}
	}
}
