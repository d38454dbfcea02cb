package steps

import (
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

const (
	// maxDrift is how far the wall clock may move away from the monotonic one. More means that somebody has set it.
	maxDrift = time.Second
	// maxSkew is how far the cluster's clock may be ahead before the host moves the expiry of an interrupt.
	maxSkew = 2 * time.Second
)

// clock is the time by which a host measures the waits of a run, such as sleeps, while it has that run. A wait can begin on one
// host and end on another, and no wrong clock may end it early. So clock converts between four times:
//
//   - The wall clock is this machine's time of day. Somebody can set it.
//   - "This clock" begins at the wall clock, but does not follow its jumps.
//   - The time of the log is the one that the leader gives to commands. The cluster wakes released runs by it.
//   - The cluster's clock is the time of day that a majority of the nodes has reached. Interrupts expire by it.
//
// The claim, with which the host gets the run, tells how far the last two are ahead. A skip is a jump of the time that a test
// makes on a temporary node.
type clock struct {
	began         time.Time     // with the monotonic clock
	logAhead      event.Time    // the log's time is at least this far ahead of this clock
	clusterAhead  time.Duration // how far the cluster's clock is ahead
	stamp         *clockStamp   // for this host's records. nil without a claim, or from an older node
	skipped       *atomic.Int64 // how many milliseconds skips have moved this clock. nil unless the node is temporary
	skippedBefore int64         // milliseconds of skips before the claim. logAhead and clusterAhead include them
}

// clockStamp goes into a step record that has a time. It relates the clock of the writing host to the time of the log, so that
// a later host can convert that time: see [clock.fromRecord]. Its JSON is stored.
type clockStamp struct {
	Skew  event.Time `json:"skew"`  // the log's time was at most this far ahead of the host
	Leaps event.Time `json:"leaps"` // the sum of all jumps that the log's time had made between the terms of leaders
}

// newClock returns the clock for a run. claimed can be nil.
func newClock(claimed *client.ClaimedRun) clock {
	c := clock{began: time.Now()}
	if claimed == nil {
		return c
	}
	c.logAhead = floorMs(claimed.ClockAhead)
	if reported := claimed.Clock; reported != nil {
		// -floorMs(-d) rounds up, so Skew stays an upper bound.
		c.clusterAhead, c.stamp = reported.ClusterAhead, &clockStamp{-floorMs(-reported.MostAhead), floorMs(reported.Leaps)}
	}
	return c
}

// floorMs rounds down, also a negative duration.
func floorMs(d time.Duration) event.Time { return event.Time(time.Unix(0, int64(d)).UnixMilli()) }

// jump returns how far the wall clock was set ahead since the execution began.
func (c clock) jump(now time.Time) time.Duration {
	// Round(0) strips the monotonic reading. So d is the elapsed wall time minus the elapsed monotonic time.
	if d := now.Round(0).Sub(c.began.Round(0)) - now.Sub(c.began); d.Abs() > maxDrift {
		return d
	}
	return 0
}

// lead returns how far this clock is ahead of the wall clock.
func (c clock) lead(now time.Time) time.Duration {
	if c.skipped == nil {
		return -c.jump(now)
	}
	return time.Duration(c.skipped.Load())*time.Millisecond - c.jump(now)
}

func (c clock) now() time.Time {
	now := time.Now()
	return now.Add(c.lead(now))
}

// after returns the time at which d from now has surely passed.
func (c clock) after(d time.Duration) event.Time { return roundUp(c.now().Add(d)) }

// at converts a time of the wall clock to this clock.
func (c clock) at(t time.Time) event.Time { return roundUp(t.Add(c.lead(time.Now()))) }

// fromRecord converts a time that another host has stored to this clock. stamp is from the same record. If that host was 10 s
// behind the log, and this one is 2 s behind, its 12:00:00 is 12:00:08 here.
//
// The time stays as it is without a stamp: if this host has written the record, or if one of the hosts had none. An until of 0
// means no time. It stays 0, and no other time becomes 0.
func (c clock) fromRecord(until event.Time, stamp *clockStamp) event.Time {
	if until == 0 || stamp == nil || c.stamp == nil {
		return until
	}
	// Add the most that the writer was behind the log, and subtract the least that this host is behind. So an error of the
	// estimates can only make the wait longer.
	shift := stamp.Skew - c.logAhead
	// A negative shift makes the wait shorter. But the log's time may have jumped ahead since the record (Leaps has grown),
	// and then less time has passed than it says. So take back the shift by up to that jump.
	if shift < 0 {
		shift = min(0, shift+max(0, c.stamp.Leaps-stamp.Leaps))
	}
	return max(until+shift, 1)
}

// toLog converts a time of this clock to that of the log, and fromLog converts it back. Neither returns 0, which means no time.
func (c clock) toLog(t event.Time) event.Time   { return max(t+c.logAhead, 1) }
func (c clock) fromLog(t event.Time) event.Time { return max(t-c.logAhead, 1) }

// expiry converts the end of an interrupt from the wall clock to that of the cluster. It never makes it earlier, because the
// cluster's clock can be the wrong one, and be corrected later.
func (c clock) expiry(t time.Time) time.Time {
	ahead := c.clusterAhead + c.lead(time.Now())
	// Move the time if the cluster's clock is clearly ahead, or if a test has skipped time. The zero time means no expiry.
	if !t.IsZero() && (c.stamp != nil && ahead > maxSkew || c.skipped != nil && c.skipped.Load() > 0) {
		return t.Add(ahead.Round(time.Millisecond))
	}
	return t
}

// roundUp rounds t up to whole milliseconds, as step records store it. The result is never 0, which means no time.
func roundUp(t time.Time) event.Time {
	return event.Time(max(t.Add(time.Millisecond-1).UnixMilli(), 1))
}
