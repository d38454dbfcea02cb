package stored

import "github.com/runlog/runlog/event"

// This file has the stored form of the last part of a run's head. An [event.Job] has the run's options for the queue, such as its
// priority. An [event.GivenBack] lists the hosts that have given the run back, because their code does not fit its step records.

// A head of [headVersionJob] ends with these bits, and then with the values that they name. The bits are stored.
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
func hasJob(d *event.Dispatch) bool { return d != nil && jobBits(d) != 0 }

func jobBits(d *event.Dispatch) (bits uint64) {
	if d.KeepWaiting {
		bits |= jobKeepsWaiting
	}
	if d.Priority != "" {
		bits |= jobHasPriority
	}
	if d.ScheduledAt != 0 {
		bits |= jobIsScheduled
	}
	if d.GivenBack != (event.GivenBack{}) {
		bits |= jobWasGivenBack
	}
	return bits
}

// encodeJob writes a part of the head.
//
// Layout: bits uvarint (keepWaiting, has a priority, is scheduled, was given back); [priority u8 (0 low, 1 normal, 2
// high)]; [scheduledAt varint]; [instances bytes; epoch uvarint; message str; since varint; failed flag].
func encodeJob(e *Encoder, d *event.Dispatch) {
	bits := jobBits(d)
	e.Uvarint(bits)
	if bits&jobHasPriority != 0 {
		e.Byte(NumberOf(priorities, d.Priority))
	}
	if bits&jobIsScheduled != 0 {
		e.Varint(int64(d.ScheduledAt))
	}
	if g := &d.GivenBack; bits&jobWasGivenBack != 0 {
		e.Text(string(g.By))
		e.Uvarint(uint64(g.Epoch))
		e.Text(g.Message)
		e.Varint(int64(g.Since))
		e.Flag(g.Failed)
	}
}

func decodeJob(d *Decoder, v *event.Dispatch) {
	bits := d.Uvarint()
	// A head has this part only if a bit is set.
	if bits == 0 || bits >= jobBitsEnd {
		d.Fail()
	}
	v.KeepWaiting = bits&jobKeepsWaiting != 0
	if bits&jobHasPriority != 0 {
		v.Priority = readEnum(d, priorities)
	}
	if bits&jobIsScheduled != 0 {
		v.ScheduledAt = event.Time(d.Varint())
	}
	if bits&jobWasGivenBack != 0 {
		v.GivenBack = event.GivenBack{
			By: event.Refusers(d.Text()), Epoch: event.Epoch(d.Uvarint()), Message: d.Text(), Since: event.Time(d.Varint()), Failed: d.Flag(),
		}
		if v.GivenBack.By == "" {
			d.Fail()
		}
	}
}
