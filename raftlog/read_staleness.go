package raftlog

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/raftlog/transport"
)

const (
	// staleAfter is the least time after which a node is stale. It is longer if the timeouts of Raft are.
	staleAfter = 10 * time.Second
	// staleChecks is how often a node checks itself in that time. It counts checks and not time. So after a pause of its
	// process, it first has time to catch up.
	staleChecks = 20
)

// staleness finds out whether this node is too far behind to serve live readers. At each check, it records the leader's
// commit index. The node is stale if its state has reached none of the indexes of the last staleChecks checks.
type staleness struct {
	after    time.Duration
	status   func() Status
	matching *transport.Matching // knows when the leader last sent its log. nil: the node cannot know
	logger   *slog.Logger

	stale atomic.Bool
}

// run checks until ctx ends.
func (s *staleness) run(ctx context.Context) {
	// commits is a ring buffer with the leader's commit index at each of the last checks. 0: the leader was silent.
	var commits [staleChecks]uint64
	checks, lastCheck := 0, time.Now()
	every(ctx, s.after/staleChecks, func() {
		status := s.status()
		commits[checks%staleChecks], lastCheck = s.committed(status, lastCheck), time.Now()
		checks++
		// The node is not stale during its first checks, or if it has applied up to any known index in the buffer.
		stale, applied := checks >= staleChecks, status.Applied
		for _, commit := range commits {
			stale = stale && (commit == 0 || commit > applied)
		}
		switch was := s.stale.Swap(stale); {
		case stale && !was:
			s.logger.Warn("this node is not up to date: it sends its live readers to other nodes", "applied", applied)
		case was && !stale:
			s.logger.Info("this node is up to date again", "applied", applied)
		}
	})
}

// committed returns the leader's commit index, if this node has learned it since a time. Otherwise it returns 0.
func (s *staleness) committed(status Status, since time.Time) uint64 {
	if status.Role == RoleLeader || s.matching == nil || s.matching.Progress.HeardSince(since) {
		return status.Commit
	}
	return 0
}
