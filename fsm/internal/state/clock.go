package state

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// All nodes must apply an entry in the same way, so Apply reads no clock of its machine. It uses the two clocks of the log, as
// they stand at the last entry. Readers add the time that has passed since then.
//
//   - Now is the log's time. It never goes back, but it can jump forward when a new leader begins.
//   - Uptime counts the milliseconds during which the cluster had a leader. It never jumps.
//
// [stored.Clocks] has both. [command.Clock] has Now, and AheadMs, which says how far Now is ahead of the time of day.

// ClockLocked is [State.Clock] for a caller that holds Mu.
func (s *State) ClockLocked() command.Clock {
	c := ClockOf(&s.Active.Meta)
	c.Now = s.ClocksNow().Now
	return c
}

// Clock estimates the log's clock at this moment: see [State.ClocksNow].
func (s *State) Clock() command.Clock {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	return s.ClockLocked()
}

// ClockOf returns the log's clock at the entry of mt. It reads no other clock, so Apply can use it.
func ClockOf(mt *stored.Meta) command.Clock {
	// While one leader leads, Now and Uptime advance together. So Now minus Uptime grows only by the jumps ("leaps") of Now
	// between leader terms.
	return command.Clock{Now: mt.Now, AheadMs: mt.AheadMs, LeapsMs: int64(mt.Now) - mt.Uptime}
}

// ClocksNow estimates the current values of the log's clocks: those of the last entry, plus the time since then. The
// result is never ahead of the leader's clock, because the leader set the entry's time before the entry came here. The
// caller must hold Mu.
func (s *State) ClocksNow() stored.Clocks {
	c := s.Active.Meta.Clocks()
	since := time.Since(s.appliedAt).Milliseconds()
	return stored.Clocks{Now: c.Now + event.Time(since), Uptime: c.Uptime + since}
}
