package event

import "encoding/binary"

// Clock relates the log's time to the time of day.
//
// The cluster counts all waits in the log's time, which cannot go back. If the clocks of the nodes were once too fast, the
// log's time therefore stays ahead. People and programs name times of day, and the cluster converts them.
type Clock struct {
	// Now is the log's time.
	Now Time
	// AheadMs is how far Now is ahead of the time of day, on which most nodes agree. It is never negative: if Now is behind,
	// the next leader moves it forward, and a converted time would then come too early.
	AheadMs int64
	// LeapsMs is how far Now has moved between the terms of leaders, where no monotonic clock has measured it.
	LeapsMs int64
}

// TimeOfDay returns the time by which interrupts expire.
func (c Clock) TimeOfDay() Time { return c.Now - Time(c.AheadMs) }

// maxTransitMs is how long a request can take to arrive. A smaller difference between two clocks proves nothing.
const maxTransitMs = 2000

// LogTime converts a time that a caller has named. sentAt is the caller's clock at its request, or 0. If the clocks differ,
// either can be wrong, so the later time counts. Apply uses this rule, so it must stay stable.
func (c Clock) LogTime(at, sentAt Time) Time {
	if sentAt != 0 && c.TimeOfDay()-sentAt > maxTransitMs {
		return at + c.Now - sentAt
	}
	return at + Time(c.AheadMs)
}

// SetClock sets [Clock.AheadMs]. The leader also proposes it without a change, to tell the log's time to a node that has
// restarted.
type SetClock struct{ AheadMs int64 }

// Kind returns the command's number.
func (SetClock) Kind() Kind { return KindSetClock }

// encode writes: ms by which the log time is ahead of the time of day varint.
func (c SetClock) encode(dst []byte) []byte { return binary.AppendVarint(dst, c.AheadMs) }
func decodeSetClock(w *wireDecoder) Command { return SetClock{AheadMs: w.Varint()} }
