package state

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// The log has its own clock, which is the time of its last entry. Apply uses only that. Readers add the time since
// then.

// ClockLocked is [State.Clock] for a caller that holds Mu.
func (s *State) ClockLocked() event.Clock {
	c := ClockOf(&s.Active.Meta)
	c.Now = s.ClocksNow().Now
	return c
}

// Clock estimates the log's clock at this moment: see [State.ClocksNow].
func (s *State) Clock() event.Clock {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	return s.ClockLocked()
}

// ClockOf returns the log's clock at the entry of mt. It reads no other clock, so Apply can use it.
func ClockOf(mt *stored.Meta) event.Clock {
	// Uptime counts only the time during which the cluster had a leader. So the difference changes only between leader terms.
	return event.Clock{Now: mt.Now, AheadMs: mt.AheadMs, LeapsMs: int64(mt.Now) - mt.Uptime}
}

// ClocksNow estimates the current values of the log's clocks: those of the last entry, plus the time since then. The
// result is never ahead of the leader's clock, because the leader set the entry's time before the entry came here. The
// caller must hold Mu.
func (s *State) ClocksNow() stored.Clocks {
	c := s.Active.Meta.Clocks()
	since := time.Since(s.appliedAt).Milliseconds()
	return stored.Clocks{Now: c.Now + event.Time(since), Uptime: c.Uptime + since}
}
