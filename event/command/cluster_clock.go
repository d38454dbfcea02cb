package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
)

// Clock relates the log's time to the time of day.
//
// The cluster counts all waits in the log's time, which cannot go back. If the clocks of the nodes were once too fast, the
// log's time therefore stays ahead. People and programs name times of day, and the cluster converts them.
type Clock struct {
	// Now is the log's time.
	Now event.Time
	// AheadMs is how far Now is ahead of the time of day, on which most nodes agree. It is 0, and not negative, if Now is
	// behind. The next leader moves such a Now forward. A time that was converted with a negative value would then come too
	// early.
	AheadMs int64
	// LeapsMs is the sum of the jumps of Now between the terms of leaders. No monotonic clock has measured these jumps, so less
	// time may really have passed. A host that compares two values of LeapsMs learns by how much Now can mislead it.
	LeapsMs int64
}

// TimeOfDay returns the time by which interrupts expire.
func (c Clock) TimeOfDay() event.Time { return c.Now - event.Time(c.AheadMs) }

// maxTransitMs is how long a request can take to arrive. A smaller difference between two clocks proves nothing.
const maxTransitMs = 2000

// LogTime converts at, a time of day that a caller has named, into the log's time. sentAt is the caller's clock at its request,
// or 0. If the clocks differ, either can be wrong, so the later time counts.
//
// For example, it is 12:10 for the cluster, and a caller whose clock shows 12:00 names 12:30. The caller may mean "in 30
// minutes", so the result is the log's time at 12:40. If the caller's clock shows 12:20, the result is the log's time at 12:30.
//
// Apply uses this rule, so it must stay stable.
func (c Clock) LogTime(at, sentAt event.Time) event.Time {
	if sentAt != 0 && c.TimeOfDay()-sentAt > maxTransitMs {
		return at + c.Now - sentAt
	}
	return at + event.Time(c.AheadMs)
}

// SetClock sets [Clock.AheadMs]. The leader also proposes it without a change, to tell the log's time to a node that has
// restarted.
type SetClock struct{ AheadMs int64 }

// Kind returns the command's number.
func (SetClock) Kind() Kind { return KindSetClock }

// encode writes: ms by which the log time is ahead of the time of day varint.
func (c SetClock) encode(dst []byte) []byte { return binary.AppendVarint(dst, c.AheadMs) }
func decodeSetClock(w *wireDecoder) Command { return SetClock{AheadMs: w.Varint()} }
