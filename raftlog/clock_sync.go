package raftlog

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/sleep"
)

const (
	// sameClockMs is how much two clocks can differ and still count as one.
	sameClockMs = 250
	// correctionMs is how wrong a clock must be before a leader corrects it during its term. It is more than the inaccuracy
	// of a reading, so an idle cluster writes nothing.
	correctionMs = 1000
)

// clockSync keeps the log's time in step with the wall clocks of the members; see [command.Clock]. It uses the median of their
// clocks. If a leader used only its own clock, and that was far ahead, all sleeps and timeouts would be over at once.
//
// The log's time is the timestamp that the leader writes into each entry, and it never goes back. So if the clocks were once
// an hour too fast and are right again, the log's time stays an hour ahead of the time of day. The state stores this offset
// as AheadMs, and the command SetClock changes it.
type clockSync struct {
	wallClock    func() time.Time
	skips        bool // the node has the test clock: see [Config.Skips]
	raft         *raft.Raft
	statusPoller *statusPoller
	state        interface {
		Applied() uint64
		Clock() command.Clock
	}
}

// termStart returns the log's time at the start of a term, and the commands that its first entry needs for that. It asks the
// other members only if this node's clock differs from the log's, so a usual change of leader does not wait for them.
func (s *clockSync) termStart(ctx context.Context) (event.Time, []command.Command) {
	var replies []memberReply
	if distance(s.state.Clock().TimeOfDay(), s.wallTime()) > sameClockMs {
		replies = s.askMajority(ctx)
	}
	was := s.state.Clock()
	agreed := s.wallTime()
	if readings := readClocks(replies); len(readings) > 0 {
		agreed = median(readings, was.TimeOfDay())
	}
	// If the agreed time is later than the log's, the log's time jumps forward. If it is earlier, the offset records that.
	now := max(was.Now, agreed)
	if ahead := aheadMs(now, agreed); ahead != was.AheadMs {
		return now, []command.Command{command.SetClock{AheadMs: ahead}}
	}
	return now, nil
}

// askMajority polls the members until a majority responds, for about a second. A starting node votes before it responds to
// such requests, so one attempt is not enough.
func (s *clockSync) askMajority(ctx context.Context) (replies []memberReply) {
	conf, err := configuration(s.raft)
	for began := time.Now(); err == nil && time.Since(began) < statusTimeout; err = sleep.For(ctx, retryEvery) {
		replies = slices.DeleteFunc(s.statusPoller.ask(ctx, conf.Servers), func(r memberReply) bool { return r.status == nil })
		if len(replies) > len(conf.Servers)/2 {
			break
		}
	}
	return replies
}

// correction returns the command that a leader must propose after these replies of all members, if there is one. now is the
// log's time.
func (s *clockSync) correction(now event.Time, replies []memberReply) (_ command.SetClock, needed bool) {
	stored, readings := s.state.Clock().AheadMs, readClocks(replies)
	// The test clock follows no wall clock, and a median needs a majority of the clocks.
	if s.skips || len(readings) <= len(replies)/2 {
		return command.SetClock{}, false
	}
	// Compute the offset from the present readings, and store it if it differs too much from the stored one.
	if ahead := aheadMs(now, median(readings, now-event.Time(stored))); max(ahead-stored, stored-ahead) > correctionMs {
		return command.SetClock{AheadMs: ahead}, true
	}
	// The offset is right. But each member estimates the log's time by counting from the moment at which it applied the last
	// entry, and after a restart that estimate is behind. If a member has all entries and is still behind, a new entry corrects
	// it, even if the entry changes nothing.
	return command.SetClock{AheadMs: stored}, slices.ContainsFunc(replies, func(r memberReply) bool {
		return r.hasClocks() && r.status.Applied == s.state.Applied() && now-r.advanceToNow(r.status.LogTime) > correctionMs
	})
}

func (s *clockSync) wallTime() event.Time { return event.Time(s.wallClock().UnixMilli()) }

// readClocks returns what the clocks of the members show now.
func readClocks(replies []memberReply) (readings []event.Time) {
	for _, r := range replies {
		if r.hasClocks() {
			readings = append(readings, r.advanceToNow(r.status.WallTime))
		}
	}
	return readings
}

// hasClocks reports whether the member has sent its clocks. A reply that took half of correctionMs or more does not count,
// because its readings are too inaccurate.
func (r memberReply) hasClocks() bool {
	return r.status != nil && r.took < correctionMs*time.Millisecond/2
}

// advanceToNow adds the time since the reply to one of its clocks.
func (r memberReply) advanceToNow(clock event.Time) event.Time {
	return clock + event.Time(time.Since(r.at).Milliseconds())
}

// median returns the middle reading. If there are two, it is the one that is closer to the expected time.
func median(readings []event.Time, expected event.Time) event.Time {
	slices.Sort(readings)
	low, high := readings[(len(readings)-1)/2], readings[len(readings)/2]
	if distance(high, expected) < distance(low, expected) {
		return high
	}
	return low
}

// aheadMs returns how far the log's time is ahead of the time of day ([command.Clock.AheadMs]). Up to sameClockMs counts as 0.
func aheadMs(logTime, timeOfDay event.Time) int64 {
	if ahead := int64(logTime - timeOfDay); ahead > sameClockMs {
		return ahead
	}
	return 0
}

func distance(a, b event.Time) event.Time { return max(a-b, b-a) }
