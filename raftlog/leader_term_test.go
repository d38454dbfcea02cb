package raftlog

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
)

// The log time continues while the machine is suspended. The small difference between the two clock readings does not
// change it.
func TestLogTimeCountsSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slept := 5 * time.Hour // before the leader term
		lt := beginLeaderTerm(1, 1_000_000, func() time.Duration { return slept })
		for _, c := range []struct {
			awake, asleep time.Duration
			want          event.Time
		}{
			{0, 0, 1_000_000},
			{1500 * time.Millisecond, 0, 1_001_500},
			{0, 3 * time.Millisecond, 1_001_500},
			{time.Second, 8 * time.Hour, 1_002_500 + 8*3600*1000},
			{time.Second, -2 * time.Millisecond, 1_003_500 + 8*3600*1000},
		} {
			time.Sleep(c.awake)
			slept += c.asleep
			if got := lt.now(); got != c.want {
				t.Errorf("awake for %s more, asleep for %s more: %d, want %d", c.awake, c.asleep, got, c.want)
			}
		}
	})
	if a := asleep(); a < -time.Minute {
		t.Errorf("this machine was suspended for %s", a)
	}
}
