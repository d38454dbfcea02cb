package stored

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file has the stored form of an [command.Dispatch], the scheduler's part of a run's head, and the methods that read it.

// encodeDispatch writes a part of the head. It leaves out GivenBack, Ending and Job.
//
// Layout, with the fields of [command.Dispatch] that explain each item:
//
//   - Agent: str
//   - Limit: key str, max uvarint
//   - StartAt: varint
//   - Await: until varint; u8 (0 nothing, 1 a message, 2 the end of a retry); calls flag
//   - Slot, its concurrency slot: u8. 0 taken; 1 yielded, while it only waits for children; 2 wanted back; 3 left, because
//     its lease has expired while it had no slot
//   - TakenBy, the run whose inbox has taken its messages: str
//   - Caller: str
//   - NewestChild, the [StreamID.Order] of its newest child: uvarint
//   - Turn, its state in the thread's queue: u8. 0 its turn has come, or it was never queued; 1 queued; 2 skipped, as after a
//     cancel in the queue; 3 it has ended without work, and the retry of an earlier run has passed it
//   - NewestInterrupted, only if it is queued: the stream id of the newest run that had a pending interrupt when this run was created
//   - Hosted, whether its first event was written under a later lease: flag
//   - TakenOver, by a claim after a host's death: u8 (0 no, 1 yes, 2 yes with counts). The counts are more fields of
//     [command.Suspicion]: LateDeaths, Owed and Streak.Deaths, uvarint each, and Streak.Last, the time of the last takeover, varint
//   - HasSteps, whether it has step records: flag
//   - Deaths, Strikes and AtOnce, the evidence that it crashes its hosts ([command.Suspicion]): uvarint each
func encodeDispatch(e *Encoder, d *command.Dispatch) {
	e.Text(string(d.Agent))
	e.Text(d.Limit.Key)
	e.Uvarint(uint64(d.Limit.Max))
	e.Varint(int64(d.StartAt))
	e.Varint(int64(d.Await.Until))
	e.Byte(awaitedCode(d.Await))
	e.Flag(d.Await.Calls)
	e.Byte(byte(d.Slot))
	e.Text(string(d.TakenBy))
	e.Text(string(d.Caller))
	e.Uvarint(d.NewestChild)
	e.Byte(byte(d.Turn))
	if d.Turn == command.TurnQueued {
		e.Raw(d.NewestInterrupted[:])
	}
	e.Flag(d.Hosted)
	encodeTakeover(e, d)
	e.Flag(d.HasSteps)
	e.Uvarint(uint64(d.Deaths))
	e.Uvarint(uint64(d.Strikes))
	e.Uvarint(uint64(d.AtOnce))
}

func decodeDispatch(d *Decoder) *command.Dispatch {
	v := &command.Dispatch{
		Agent: event.AgentName(d.Text()), Limit: event.Limit{Key: d.Text(), Max: int(d.Uvarint())},
		StartAt: event.Time(d.Varint()), Await: decodeAwait(d),
		Slot: command.SlotState(d.Byte()), TakenBy: event.RunID(d.Text()), Caller: event.RunID(d.Text()), NewestChild: d.Uvarint(),
		Turn: command.Turn(d.Byte()),
	}
	if v.Slot > command.SlotLeft {
		d.Fail()
	}
	switch v.Turn {
	case command.TurnQueued:
		copy(v.NewestInterrupted[:], d.Take(16))
	case command.TurnCome, command.TurnSkipped, command.TurnPassed:
	default:
		d.Fail()
	}
	v.Hosted = d.Flag()
	decodeTakeover(d, v)
	v.HasSteps, v.Deaths, v.Strikes, v.AtOnce = d.Flag(), int(d.Uvarint()), int(d.Uvarint()), int(d.Uvarint())
	return v
}

// What a run awaits from another run of its thread: a message, or the end of a retry. The numbers are stored.
const (
	awaitsMessage = 1
	awaitsRetry   = 2 // only clusters of command.LevelEndings have it
)

// awaitedCode returns the stored number for what a run awaits from another run of its thread, or 0 for nothing.
func awaitedCode(a command.Await) byte {
	switch {
	case a.Retry:
		return awaitsRetry
	case a.Message:
		return awaitsMessage
	}
	return 0
}

func decodeAwait(d *Decoder) command.Await {
	until, awaited := event.Time(d.Varint()), d.Byte()
	if awaited > awaitsRetry {
		d.Fail()
	}
	return command.Await{Until: until, Message: awaited == awaitsMessage, Retry: awaited == awaitsRetry, Calls: d.Flag()}
}

// SetDispatch replaces the run's dispatch. The zero value is stored as nil.
func (h *Head) SetDispatch(d command.Dispatch) {
	if h.Dispatch = nil; d != (command.Dispatch{}) {
		h.Dispatch = &d
	}
}

// ChangeDispatch replaces the run's dispatch by a copy that change has changed.
func (h *Head) ChangeDispatch(change func(*command.Dispatch)) {
	d := h.Dispatch.OrZero()
	change(&d)
	h.SetDispatch(d)
}

// Agent returns the name of the run's agent, which can be empty.
func (h *Head) Agent() event.AgentName {
	if h.Dispatch == nil {
		return ""
	}
	return h.Dispatch.Agent
}

// Offered reports whether the run was created for a host to claim: its first event was written without a lease.
func (h *Head) Offered() bool {
	// hosted: the run got a lease at its creation, or a host with a lease wrote its first event. It belongs to that host.
	hosted := h.CreateEpoch > 0 || h.Dispatch != nil && h.Dispatch.Hosted
	// A run with only its RUN_STARTED waits for a claim. With more events, it counts only if it has a takeover window, which
	// each lease sets. Without one, its writer is a host that uses no leases.
	return !hosted && (h.Tail == 1 || h.Tail > 1 && h.TakeoverMs != nil)
}

// Waits reports whether the run waits for a host, or for something else before that.
func (h *Head) Waits() bool {
	return h.Status == event.StatusRunning && h.Lease != event.LeaseStateHeld && h.Offered()
}

// showDispatch adds to a view which hosts may get the run, and what it waits for. [OpenRuns.ShowLimit] completes this.
func (h *Head) showDispatch(v *event.Run) {
	if h.Waits() {
		v.Wait = new(h.Dispatch.Wait())
	}
	if d := h.Dispatch; d != nil {
		v.Agent, v.StartAt, v.Skipped = d.Agent, d.StartAt, d.Turn == command.TurnSkipped
		v.TakenBy, v.CallerRunID, v.Job = d.TakenBy, d.Caller, d.Job
		if d.Limited() {
			v.Limit = new(d.Limit)
		}
	}
}

// ClaimOrder returns the run's [command.Offer.Order], by which claims get runs. Usually that is the order of creation. But a run
// that has called children comes directly after the newest of them. If it came before them, it would get a host after the end
// of each child, while the others still wait. Each time, that host would have to read all its steps again.
func (h *Head) ClaimOrder() uint64 {
	// Doubling the orders leaves the odd numbers free, so that a caller fits between its child and the next run.
	if h.Dispatch != nil && h.Dispatch.NewestChild != 0 {
		return 2*h.Dispatch.NewestChild + 1
	}
	return 2 * h.SID.Order()
}

// Order returns a number above 0 that sorts as the stream id does.
func (s StreamID) Order() uint64 {
	// A stream id is the index of a log entry, and the position of a command in it.
	return binary.BigEndian.Uint64(s[:8])*command.MaxEntryCommands + binary.BigEndian.Uint64(s[8:])
}
