package raftlog

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// Skipper is the test clock: it moves the log's time forward; see [Config.Skips]. The log's time is the timestamp that the
// leader writes into each entry. Leases and takeover windows do not move, because the leader measures them with another clock.
type Skipper struct {
	leadership *leadership
	propose    func(context.Context, command.Command) (command.Result, error)
	state      interface{ Clock() command.Clock }

	mu    sync.Mutex
	skips []skip
}

// skip is one jump of the log's time.
type skip struct {
	to    event.Time // the log's time directly after the jump
	sumMs int64      // the length of this jump and all earlier ones
}

// NewSkipper returns the skipper of a node with [Config.Skips].
func NewSkipper(n *Node) *Skipper {
	return &Skipper{leadership: n.leadership, propose: n.Propose, state: n.state}
}

// Skip moves the log's time forward, and returns when the state has the new time.
func (s *Skipper) Skip(ctx context.Context, ms int64) error {
	lt := s.leadership.leaderTerm.Load()
	if lt == nil {
		return fmt.Errorf("%w: skip: %w", ErrUnavailable, errNotReady)
	}
	s.mu.Lock()
	next := skip{to: lt.now() + event.Time(ms), sumMs: ms}
	if n := len(s.skips); n > 0 {
		next.sumMs += s.skips[n-1].sumMs
	}
	s.skips = append(s.skips, next)
	lt.skippedMs.Add(ms)
	s.mu.Unlock()
	defer s.leadership.changed.Notify() // the loops of the leader set their timers again
	// The state learns the time only from an entry. SetClock with the present value changes nothing, but its entry has the new
	// time.
	_, err := s.propose(context.WithoutCancel(ctx), command.SetClock{AheadMs: s.state.Clock().AheadMs})
	return err
}

// SkippedMs returns the sum of the skips up to a time of the log.
func (s *Skipper) SkippedMs(at event.Time) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range slices.Backward(s.skips) {
		if v.to <= at {
			return v.sumMs
		}
	}
	return 0
}
