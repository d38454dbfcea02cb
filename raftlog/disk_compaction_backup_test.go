package raftlog

import (
	"errors"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/applied"
)

func TestLeaderKeepsEntriesForTheBackup(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inBubble(t, func(_ string, c *Config) { shortLog(c) }, func(t *testing.T, c *cluster) {
		u := &catchingUp{cluster: c, t: t, leader: c.nodes[c.leader()]}
		log, first := u.leader.AppliedLog(), u.leader.Status().Applied
		read := func() (n int, err error) {
			err = log.Read(first, u.leader.Status().Applied, func(applied.Entry) error { n++; return nil })
			return n, err
		}
		log.Keep(first)
		u.load(20 * time.Second)
		if n, err := read(); err != nil || n < u.written {
			t.Fatalf("read %d of %d entries: %v", n, u.written, err)
		}
		u.load(15 * time.Second) // the reader has not asked again
		if _, err := read(); !errors.Is(err, applied.ErrTrimmed) {
			t.Errorf("Read: %v", err)
		}
		u.wantShortLog("for a reader that has stopped")
	})
}
