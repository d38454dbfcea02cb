package steps

import (
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// A sleep can begin on one host and end on another, and no wrong clock may end it early. For example, host A is 10 s behind the time
// of the log, which the leader gives to commands. It stores a sleep until 12:00:00, with a stamp of those 10 s. Host B takes over,
// and is only 2 s behind. So it sleeps until 12:00:08 by its own clock.

// noTime is an absent time, such as the end of a wait that has none. So conversions return at least earliestTime for a real time.
const (
	noTime       event.Time = 0
	earliestTime event.Time = 1
)

const (
	// maxDrift is how far the wall clock may move away from the monotonic one. More means that somebody has set it.
	maxDrift = time.Second
	// maxSkew is how far the cluster's clock may be ahead before the host moves the expiry of an interrupt.
	maxSkew = 2 * time.Second
)

// clock is the time by which a host measures the waits of one run. It begins at the machine's wall clock, but does not follow when
// somebody sets that. The claim, with which the host gets the run, tells how far two other times are ahead of it.
type clock struct {
	began        time.Time     // with the monotonic clock
	logAhead     event.Time    // a lower bound for the time of the log, by which the cluster wakes released runs
	clusterAhead time.Duration // for the cluster's clock, the time of day on a majority of the nodes, by which interrupts expire
	stamp        *clockStamp   // for this host's records. nil without a claim

	// With a temporary node, a test can skip time. Both numbers are milliseconds.
	skipped       *atomic.Int64 // how far skips have moved this clock. nil with any other node
	skippedBefore int64         // the skips before the claim, which logAhead and clusterAhead include
}

// clockStamp goes into a step record that has a time, so that a later host can convert that time. Its JSON is stored.
type clockStamp struct {
	Skew  event.Time `json:"skew"`  // the log's time was at most this far ahead of the host
	Leaps event.Time `json:"leaps"` // how far the log's time had jumped ahead, in total, at changes of the leader
}

// newClock returns the clock for a run. claimed can be nil.
func newClock(claimed *client.ClaimedRun) clock {
	c := clock{began: time.Now()}
	if claimed == nil {
		return c
	}
	c.logAhead = floorMs(claimed.ClockAhead)
	if reported := claimed.Clock; reported != nil {
		c.clusterAhead = reported.ClusterAhead
		c.stamp = &clockStamp{Skew: ceilMs(reported.MostAhead), Leaps: floorMs(reported.Leaps)}
	}
	return c
}

func (c clock) now() time.Time {
	now := time.Now()
	return now.Add(c.lead(now))
}

// after returns the time at which d from now has surely passed.
func (c clock) after(d time.Duration) event.Time { return roundUp(c.now().Add(d)) }

// at converts a time of the wall clock to this clock.
func (c clock) at(t time.Time) event.Time { return roundUp(t.Add(c.lead(time.Now()))) }

// lead returns how far this clock is ahead of the wall clock.
func (c clock) lead(now time.Time) time.Duration {
	if c.skipped == nil {
		return -c.jump(now)
	}
	return time.Duration(c.skipped.Load())*time.Millisecond - c.jump(now)
}

// jump returns how far the wall clock was set ahead since the execution began.
func (c clock) jump(now time.Time) time.Duration {
	// Round(0) strips the monotonic reading. So d is the elapsed wall time minus the elapsed monotonic time.
	if d := now.Round(0).Sub(c.began.Round(0)) - now.Sub(c.began); d.Abs() > maxDrift {
		return d
	}
	return 0
}

// fromRecord converts a time that another host has stored to this clock. stamp is from the same record. The time stays as it is
// without a stamp: if this host has written the record, or if one of the hosts had none.
func (c clock) fromRecord(until event.Time, stamp *clockStamp) event.Time {
	if until == noTime || stamp == nil || c.stamp == nil {
		return until
	}
	// Add the most that the writer was behind the log, and subtract the least that this host is behind. So an error of the
	// estimates can only make the wait longer.
	shift := stamp.Skew - c.logAhead
	// A negative shift makes the wait shorter. But if the log's time has jumped ahead since the record, less time has passed than
	// it says. So take back the shift by up to that jump.
	if shift < 0 {
		leapsSince := max(0, c.stamp.Leaps-stamp.Leaps)
		shift = min(0, shift+leapsSince)
	}
	return max(until+shift, earliestTime)
}

// toLog converts a time of this clock to that of the log, and fromLog converts it back.
func (c clock) toLog(t event.Time) event.Time   { return max(t+c.logAhead, earliestTime) }
func (c clock) fromLog(t event.Time) event.Time { return max(t-c.logAhead, earliestTime) }

// expiry converts the end of an interrupt from the wall clock to that of the cluster. It never makes it earlier, because the
// cluster's clock can be the wrong one, and be corrected later.
func (c clock) expiry(t time.Time) time.Time {
	if t.IsZero() { // the interrupt never expires
		return t
	}
	ahead := c.clusterAhead + c.lead(time.Now())
	clearlyAhead := c.stamp != nil && ahead > maxSkew
	testHasSkipped := c.skipped != nil && c.skipped.Load() > 0
	if clearlyAhead || testHasSkipped {
		return t.Add(ahead.Round(time.Millisecond))
	}
	return t
}

// roundUp rounds t up to whole milliseconds, as step records store it.
func roundUp(t time.Time) event.Time {
	return max(event.Time(t.Add(time.Millisecond-1).UnixMilli()), earliestTime)
}

// floorMs rounds down, also a negative duration.
func floorMs(d time.Duration) event.Time { return event.Time(time.Unix(0, int64(d)).UnixMilli()) }

func ceilMs(d time.Duration) event.Time { return -floorMs(-d) }
