package raftlog

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/runlog/runlog/event"
)

// leaderTerm is the time in which this node is the leader in one term. It begins when LeaderStart, the first command of each
// leader, is applied. Outside of that time, a node writes only LeaderStart to its log.
//
// A leaderTerm is also the leader's clock for the log's time, which is the timestamp that the leader writes into each entry.
type leaderTerm struct {
	term  uint64
	base  event.Time // the log's time at since
	since time.Time

	asleep        func() time.Duration // how long this machine has been suspended, counted from any fixed moment
	asleepAtStart time.Duration        // the value of asleep when the leader term began

	skippedMs atomic.Int64 // how far the test clock has moved the time forward; see [Skipper]
}

// beginLeaderTerm begins a leader term. Its log time starts at base.
func beginLeaderTerm(term uint64, base event.Time, asleep func() time.Duration) *leaderTerm {
	return &leaderTerm{term: term, base: base, since: time.Now(), asleep: asleep, asleepAtStart: asleep()}
}

// now returns the log time. Within a term, it follows this node's monotonic clock, so a change of the wall clock
// neither stops nor shortens leases.
//
// The monotonic clock stops while the machine is suspended. If all members are suspended together, as on one laptop, no other
// node takes over, and the log time would fall behind. So the suspended time is added. It is cut to whole seconds, because
// the two clocks that measure it cannot be read at the same moment.
func (t *leaderTerm) now() event.Time {
	passed := time.Since(t.since) + (t.asleep() - t.asleepAtStart).Truncate(time.Second)
	return t.base + event.Time(passed.Milliseconds()+t.skippedMs.Load())
}

// asleep returns how long this machine has been suspended since it started. The result can be too small by the time
// between the two readings, but never too large.
func asleep() time.Duration {
	// Only clockAlways continues during a suspension, so the two clocks differ by the suspended time.
	always := readClock(clockAlways)
	return always - readClock(clockAwake)
}

// readClock returns 0 if the system does not have this clock.
func readClock(id int32) time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(id, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
