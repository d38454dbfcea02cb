package fsm

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Clock estimates the log's clock at this moment. It is never ahead of the leader's. It reads no wall clock, so a wrong one
// on this node changes nothing.
func (m *Machine) Clock() event.Clock { return m.state.lockedClock() }

// clock is [Machine.Clock] for a caller that holds mu.
func (s *state) clock() event.Clock {
	c := clockOf(&s.active.Meta)
	c.Now = s.clocksNow().Now
	return c
}

func (s *state) lockedClock() event.Clock {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.clock()
}

// clock returns the log's clock at this entry.
func (tx *transaction) clock() event.Clock { return clockOf(&tx.changes.Meta) }

func clockOf(mt *stored.Meta) event.Clock {
	return event.Clock{Now: mt.Now, AheadMs: mt.AheadMs, LeapsMs: int64(mt.Now) - mt.Uptime}
}

// setClock stores how far the log's time is ahead of the time of day.
func setClock(tx *transaction, c *event.SetClock) event.Result {
	back := c.AheadMs > tx.changes.Meta.AheadMs
	tx.changes.Meta.AheadMs = c.AheadMs
	tx.effect(uint64(c.AheadMs))
	if back {
		rewindSchedules(tx)
	}
	return event.Result{}
}

// startTime returns the log's time at which a new run can start, or 0.
func startTime(tx *transaction, c *event.CreateRun) event.Time {
	if c.StartAt == 0 {
		return 0
	}
	return tx.clock().LogTime(c.StartAt, c.SentAt)
}
