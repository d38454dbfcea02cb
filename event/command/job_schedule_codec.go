package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of an [event.SchedulePlan], and of the commands in job_schedule.go.

// AppendSchedulePlan appends the form that a plan has in commands and in the state. It leaves out RetainMs, because a command and a
// stored schedule each write that field at their own end.
func AppendSchedulePlan(dst []byte, p *event.SchedulePlan) []byte {
	w := encoding.Writer{B: dst}
	w.Text(p.Cron)
	w.Text(p.Zone)
	w.Bytes(p.Input)
	w.Text(string(p.Agent))
	w.Text(p.Limit.Key)
	w.Varint(int64(p.Limit.Max))
	w.Text(string(p.Priority))
	w.Varint(p.TimeoutMs)
	w.Bytes(p.Metadata)
	return w.B
}

// ReadSchedulePlan reads what [AppendSchedulePlan] wrote. The result shares no bytes with r.
func ReadSchedulePlan(r *encoding.Reader) event.SchedulePlan {
	return event.SchedulePlan{
		Cron: r.Text(), Zone: r.Text(), Input: append([]byte(nil), r.Bytes()...),
		Agent: event.AgentName(r.Text()), Limit: event.Limit{Key: r.Text(), Max: int(r.Varint())}, Priority: event.Priority(r.Text()),
		TimeoutMs: r.Varint(), Metadata: append([]byte(nil), r.Bytes()...),
	}
}

// encode writes the fields of the command. Its kind is PutRetainedSchedule if the plan has a RetainMs, and otherwise PutSchedule.
// A flag is a boolean, and the part in brackets after it is there only if it is true:
//
//   - PutSchedule: id; plan; key; revocable flag; paused flag [flag]. A plan is cron, zone, input, agent, key and max
//     varint of its limit, priority, timeoutMs varint, and metadata
//   - PutRetainedSchedule: as PutSchedule; retainMs varint
func (c *PutSchedule) encode(dst []byte) []byte {
	w := encoding.Writer{B: AppendSchedulePlan(encoding.AppendBytes(dst, c.ID), &c.Plan)}
	w.Text(string(c.Owner.Key))
	w.Flag(c.Owner.Revocable)
	if w.Flag(c.Paused != nil); c.Paused != nil {
		w.Flag(*c.Paused)
	}
	if c.Plan.RetainMs != nil {
		w.Varint(*c.Plan.RetainMs)
	}
	return w.B
}

func decodePutRetainedSchedule(w *wireDecoder) Command {
	c := decodePutSchedule(w).(*PutSchedule)
	c.Plan.RetainMs = new(w.Varint())
	return c
}

func decodePutSchedule(w *wireDecoder) Command {
	c := &PutSchedule{ID: event.ScheduleID(w.Text()), Plan: ReadSchedulePlan(&w.Reader), Owner: ScheduleOwner{event.KeyID(w.Text()), w.Flag()}}
	if w.Flag() {
		c.Paused = new(w.Flag())
	}
	return c
}

func (c DeleteSchedule) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.ID) }
func decodeDeleteSchedule(w *wireDecoder) Command {
	return DeleteSchedule{ID: event.ScheduleID(w.Text())}
}

// encode writes: id; index of its last change uvarint; next time varint; flag [as CreateJobRun].
func (c *FireSchedule) encode(dst []byte) []byte {
	w := encoding.Writer{B: dst}
	w.Text(string(c.ID))
	w.Uvarint(c.Version)
	w.Varint(int64(c.Next))
	if w.Flag(c.Run != nil); c.Run != nil {
		return c.Run.appendJobRun(w.B)
	}
	return w.B
}

func decodeFireSchedule(w *wireDecoder) Command {
	c := &FireSchedule{ID: event.ScheduleID(w.Text()), Version: w.Uvarint(), Next: event.Time(w.Varint())}
	if w.Flag() {
		c.Run = new(decodeCreateJobRun(w).(CreateRun))
	}
	return c
}
