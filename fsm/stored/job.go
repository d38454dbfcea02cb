package stored

import "github.com/runlog/runlog/event"

// A head of [headVersionJob] ends with these bits, and then with the values that they name. The bits are stored.
const (
	jobKeepsWaiting = 1 << iota
	jobHasPriority
	jobIsScheduled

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
	return bits
}

func encodeJob(e *Encoder, d *event.Dispatch) {
	bits := jobBits(d)
	e.Uvarint(bits)
	if bits&jobHasPriority != 0 {
		e.Byte(NumberOf(priorities, d.Priority))
	}
	if bits&jobIsScheduled != 0 {
		e.Varint(int64(d.ScheduledAt))
	}
}

func decodeJob(d *Decoder, v *event.Dispatch) {
	bits := d.Uvarint()
	if bits == 0 || bits >= jobBitsEnd {
		d.Fail()
	}
	v.KeepWaiting = bits&jobKeepsWaiting != 0
	if bits&jobHasPriority != 0 {
		v.Priority = at(d, priorities)
	}
	if bits&jobIsScheduled != 0 {
		v.ScheduledAt = event.Time(d.Varint())
	}
}
