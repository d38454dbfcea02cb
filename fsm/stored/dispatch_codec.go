package stored

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
)

// This file has the stored form of an [event.Dispatch], the scheduler's part of a run's head, and the methods that read it.

// encodeDispatch writes a part of the head.
//
// Layout: agent str; limit: key str, max uvarint; startAt varint; it waits: until varint, message flag, calls flag; slot
// u8 (0 taken, 1 yielded, 2 wanted, 3 left); taken by str; caller str; order of its newest child uvarint; turn u8 (0 come,
// 1 queued, 2 skipped, 3 passed); if queued, the sid of the newest run whose interrupt was open at its creation; first event under a
// later lease flag; taken over by a claim u8 (0 no, 1 yes, 2 yes, followed by late deaths, steps owed and deaths in the
// streak as uvarint, and the time of the last takeover varint); has step records flag; deaths, deaths that count, suspects
// at once: uvarint each.
func encodeDispatch(e *Encoder, d *event.Dispatch) {
	e.Text(string(d.Agent))
	e.Text(d.Limit.Key)
	e.Uvarint(uint64(d.Limit.Max))
	e.Varint(int64(d.StartAt))
	e.Varint(int64(d.Await.Until))
	// The layout's "message flag" can also have the value 2: see awaitedTurn.
	e.Byte(awaitedTurn(d.Await))
	e.Flag(d.Await.Calls)
	e.Byte(byte(d.Place))
	e.Text(string(d.TakenBy))
	e.Text(string(d.Caller))
	e.Uvarint(d.NewestChild)
	e.Byte(byte(d.Turn))
	if d.Turn == event.TurnQueued {
		e.Raw(d.NewestAsker[:])
	}
	e.Flag(d.Hosted)
	encodeTakeover(e, d)
	e.Flag(d.HasSteps)
	e.Uvarint(uint64(d.Deaths))
	e.Uvarint(uint64(d.Strikes))
	e.Uvarint(uint64(d.AtOnce))
}

func decodeDispatch(d *Decoder) *event.Dispatch {
	v := &event.Dispatch{
		Agent: event.AgentName(d.Text()), Limit: event.Limit{Key: d.Text(), Max: int(d.Uvarint())},
		StartAt: event.Time(d.Varint()), Await: decodeAwait(d),
		Place: event.Place(d.Byte()), TakenBy: event.RunID(d.Text()), Caller: event.RunID(d.Text()), NewestChild: d.Uvarint(),
		Turn: event.Turn(d.Byte()),
	}
	if v.Place > event.PlaceLeft {
		d.Fail()
	}
	switch v.Turn {
	case event.TurnQueued:
		copy(v.NewestAsker[:], d.Take(16))
	case event.TurnCome, event.TurnSkipped, event.TurnPassed:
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
	awaitsRetry   = 2 // only clusters of event.LevelEndings have it
)

func awaitedTurn(a event.Await) byte {
	switch {
	case a.Retry:
		return awaitsRetry
	case a.Message:
		return awaitsMessage
	}
	return 0
}

func decodeAwait(d *Decoder) event.Await {
	until, turn := event.Time(d.Varint()), d.Byte()
	if turn > awaitsRetry {
		d.Fail()
	}
	return event.Await{Until: until, Message: turn == awaitsMessage, Retry: turn == awaitsRetry, Calls: d.Flag()}
}

// SetDispatch replaces the run's dispatch. The zero value is stored as nil.
func (h *Head) SetDispatch(d event.Dispatch) {
	if h.Dispatch = nil; d != (event.Dispatch{}) {
		h.Dispatch = &d
	}
}

// ChangeDispatch replaces the run's dispatch by a copy that change has changed.
func (h *Head) ChangeDispatch(change func(*event.Dispatch)) {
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
		v.Agent, v.StartAt, v.Skipped = d.Agent, d.StartAt, d.Turn == event.TurnSkipped
		v.TakenBy, v.CallerRunID, v.Job = d.TakenBy, d.Caller, d.Job
		if d.Limited() {
			v.Limit = new(d.Limit)
		}
	}
}

// ClaimOrder returns the run's [event.Offer.Order]. A run comes directly after its newest child. Otherwise the end of each
// child would give the caller a host before the other children, and this host would have to read all steps again.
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
	return binary.BigEndian.Uint64(s[:8])*event.MaxEntryCommands + binary.BigEndian.Uint64(s[8:])
}
