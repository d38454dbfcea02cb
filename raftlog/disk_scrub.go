package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/runlog/runlog/raftlog/guard"
)

// This file has two periodic checks for silent damage on disk: the scrub of the log and the state, and the repair of the
// small files that are stored twice.

// scrubber reads everything on this node's disk once in each interval. The stores verify checksums as they read, and stop the
// node if they find damage. So the scrubber itself only logs errors.
type scrubber struct {
	interval time.Duration // 0: never
	log      *guard.Log
	state    interface {
		Scrub(ctx context.Context) error
	}
	metrics *metrics
	logger  *slog.Logger
}

// run scrubs until ctx ends.
func (s *scrubber) run(ctx context.Context) {
	if s.interval <= 0 {
		return
	}
	tick := time.NewTicker(s.interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if err := s.scrub(ctx); err != nil {
			if ctx.Err() == nil {
				s.logger.Warn("scrub ended early", "error", err)
			}
			continue
		}
		s.metrics.scrubbed.SetToCurrentTime()
		s.logger.Info("scrub found no damage", "took", time.Since(began).Round(time.Second))
	}
}

func (s *scrubber) scrub(ctx context.Context) error {
	if err := s.log.Scrub(ctx); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	if err := s.state.Scrub(ctx); err != nil {
		return fmt.Errorf("state: %w", err)
	}
	return nil
}

// healEvery is how often a running node checks the files that it stores twice (durable.Twins).
const healEvery = time.Minute

// repairVoteAndIdentity repairs damaged copies of term, vote and identity on disk. This process still has them in memory.
func (n *Node) repairVoteAndIdentity() {
	vote, err := n.stores.Votes.Heal()
	identity, idErr := n.identity.Heal(n.cfg.Dir)
	if err = errors.Join(err, idErr); vote || identity || err != nil {
		n.logger.Warn("a copy of term and vote, or of the node's identity, was damaged", "error", err)
	}
}
