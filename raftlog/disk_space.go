package raftlog

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/diskspace"
)

// The intervals of the leader's check of the members' disks.
const (
	spaceEvery = 500 * time.Millisecond
	// silentFor is how long the last report of a silent member counts. A late response is common, but a member that is
	// gone has no disk space for the cluster.
	silentFor = 10 * time.Second
	// lowDiskTransferEvery is the pause between the attempts of a leader with a low disk to give leadership away.
	lowDiskTransferEvery = 5 * time.Second
)

// memberSpace is the last report of a member about its disk, and its time.
type memberSpace struct {
	level diskspace.Level
	at    time.Time
}

// spaceMonitor checks this node's disk and, on the leader, the disks of the other members. If no majority of the voters has
// enough space, the leader rejects commands that make the log grow (ErrNoSpace), before the first disk is full. If
// only this node lacks space, it gives leadership to a node that has enough.
type spaceMonitor struct {
	raft           *raft.Raft
	leadership     *leadership
	leaderTransfer *leaderTransfer
	statusPoller   *statusPoller
	disk           func() diskspace.Reading // this node's
	logger         *slog.Logger

	short atomic.Bool   // this node is the leader and rejects commands that make the log grow
	low   chan struct{} // gets a signal when this node's disk becomes low; the log's compaction reads it
}

// run checks the disk space regularly until ctx ends.
func (s *spaceMonitor) run(ctx context.Context) {
	tick := time.NewTicker(spaceEvery)
	defer tick.Stop()
	reports := map[raft.ServerID]memberSpace{}
	var lastTransfer time.Time
	was := diskspace.Ample
	for {
		if level := s.disk().Level; level != was {
			was = level
			s.shrinkLog(level)
		}
		changed := s.leadership.changed.C()
		if s.leadership.leaderTerm.Load() == nil {
			clear(reports)
			s.short.Store(false)
		} else if to := s.checkMembers(ctx, reports); to != nil && time.Since(lastTransfer) >= lowDiskTransferEvery {
			lastTransfer = time.Now()
			s.logger.Warn("this leader's disk is low: transferring leadership", "to", string(to.ID))
			if err := s.leaderTransfer.transferTo(ctx, []raft.Server{*to}); err != nil {
				s.logger.Warn("cannot transfer leadership", "to", string(to.ID), "error", err)
			}
		}
		select {
		case <-tick.C:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// shrinkLog starts a compaction of the log when the disk becomes low. Followers that are far behind then need a copy
// of the state, but the space of the old log is free at once. Even a short log can take much space: each time the WAL cuts
// entries off its end, it starts a new segment, which takes 64 MiB of disk.
func (s *spaceMonitor) shrinkLog(level diskspace.Level) {
	if level != diskspace.Low {
		return
	}
	select {
	case s.low <- struct{}{}:
	default: // it was already requested
	}
}

// checkMembers asks the members about their disks and decides whether the cluster has enough space. It returns the voter
// that should become the leader instead of this node, or nil.
func (s *spaceMonitor) checkMembers(ctx context.Context, reports map[raft.ServerID]memberSpace) *raft.Server {
	conf, err := configuration(s.raft)
	if err != nil {
		return nil // Raft is shutting down
	}
	var better *raft.Server
	var voters []memberSpace
	now := time.Now()
	commit := s.raft.CommitIndex()
	replies := s.statusPoller.ask(ctx, conf.Servers)
	if ctx.Err() != nil {
		return nil // the node is closing and got no responses
	}
	for i, r := range replies {
		server := conf.Servers[i]
		if r.status != nil {
			reports[server.ID] = memberSpace{r.status.Disk, now}
		}
		if server.Suffrage != raft.Voter {
			continue
		}
		voters = append(voters, reports[server.ID])
		// This voter can take over: it has enough space, and is at most promoteLag entries behind.
		if r.status != nil && r.status.Disk == diskspace.Ample && r.status.Applied+promoteLag >= commit {
			better = &server
		}
	}
	short := shortOfSpace(voters, now)
	if s.short.Swap(short) != short {
		if short {
			s.logger.Error("no majority of the nodes has enough disk space: appends are rejected until runs are deleted or disks are larger")
		} else {
			s.logger.Info("there is enough disk space again: appends are accepted")
		}
	}
	// A transfer helps only if the cluster has enough space, and this node does not.
	if short || s.disk().Level == diskspace.Ample {
		return nil
	}
	return better
}

// shortOfSpace reports whether no majority of the voters has enough space because disks are low. Members that are
// only absent are not a reason: the cluster can write without them as long as there is a majority.
func shortOfSpace(voters []memberSpace, now time.Time) bool {
	ample, low := 0, 0
	for _, v := range voters {
		switch {
		case v.level != diskspace.Ample:
			// A low disk counts until the member reports otherwise, however old the report is.
			low++
		case now.Sub(v.at) < silentFor:
			// Enough space counts only if the report is recent. A member that has never reported has the zero time.
			ample++
		}
	}
	return low > 0 && ample < len(voters)/2+1
}
