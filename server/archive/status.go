package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
)

// This file builds the status that `runlog cluster archive` shows. Each node knows the replicated figures and its own problems.
// Only the leader knows the progress of the backup and the damaged packs. A pack is an object in the bucket with many ended runs.

// Status returns the leader's view of the archive. An audit, the search for objects that the bucket has lost, can be due. Status
// then waits at most a second for it.
func (a *Archive) Status(ctx context.Context) (event.ArchiveStatus, error) {
	reply, err := a.callLeader(ctx, request{}) // an empty request asks for the status
	if err != nil {
		return event.ArchiveStatus{}, err
	}
	status := *reply.Status
	addProblem(&status, a.ownProblem())
	return status, nil
}

// Local returns what this node knows, without waiting. On a follower, the figures that only the leader knows are zero.
func (a *Archive) Local() event.ArchiveStatus {
	s := a.State.Archive()
	status := event.ArchiveStatus{
		Enabled: s.Enabled, KeepLocalMs: s.KeepLocalMs,
		ArchivedRuns: int64(s.Runs), WaitingRuns: int64(s.WaitingRuns),
		Packs: int64(s.Packs), Bytes: int64(s.Bytes), InheritedPacks: int64(s.InheritedPacks),
	}
	if a.Store != nil {
		status.URL = a.Store.String()
	}
	if at, ok := s.OldestErasure(); ok {
		status.OldestErasureAt = &at
	}
	if l := a.leader.Load(); l != nil {
		l.describe(&status)
	}
	addProblem(&status, a.ownProblem())
	return status
}

// ownProblem returns why this node cannot read the archive, or nil.
func (n *node) ownProblem() error {
	if n.Store == nil && n.State.Archive().Enabled {
		return &event.ArchiveMismatch{Node: n.ID, Reason: reasonNoStore}
	}
	// misplaced is set if this node does not find the cluster's folder in its bucket, or cannot read it.
	if err := n.misplaced.Load(); err != nil {
		return *err
	}
	if err := n.reader.recentFailure(); err != nil {
		return fmt.Errorf("node %s: %w", n.ID, err)
	}
	return nil
}

const lockWarning = "The bucket locks its objects. The backup continues, but deleted runs stay in the bucket, and a second " +
	"cluster with the same id may not be noticed. Remove the bucket's retention policy or lock."

// describe adds what only the leader knows.
func (l *leader) describe(status *event.ArchiveStatus) {
	// A run counts as waiting until it is in a pack, and also in the archive's SQL tables. The replicated state knows only of packs.
	status.WaitingRuns = max(status.WaitingRuns, l.withoutTables.Load())
	if warnings := l.warnings.Load(); warnings != nil {
		status.Warnings = *warnings
	}
	if l.owner.locked.Load() != nil {
		status.Warnings = append(slices.Clip(status.Warnings), lockWarning)
	}
	addProblem(status, l.problems.first())
	// The shipper copies the Raft log to the continuous backup. A base is the copy of the state with which that begins.
	if shipper := l.shipper.Load(); shipper != nil {
		backup := shipper.Status()
		status.BackedUpIndex = backup.BackedUpIndex
		if backup.BaseAt != 0 {
			status.BaseAt = &backup.BaseAt
		}
		if status.Enabled {
			status.BackupLagMs = backup.Lag.Milliseconds()
			addProblem(status, backup.Err)
		}
	}
	if damaged := l.damagedPacks(); len(damaged) > 0 {
		status.DamagedPacks = int64(len(damaged))
		addProblem(status, fmt.Errorf("%w: %s/%s is missing or was changed", event.ErrArchiveDamaged, l.Store, packPath(damaged[0])))
	}
}

// addProblem makes err the problem of a status, unless err is nil or the status has a problem already.
func addProblem(status *event.ArchiveStatus, err error) {
	if err == nil || status.Problem != "" {
		return
	}
	status.ProblemDetail = err.Error()
	switch {
	case errors.Is(err, errConflict):
		status.Problem = event.CodeArchiveConflict
	case errors.Is(err, event.ErrArchiveMismatch), errors.Is(err, event.ErrArchiveMisplaced):
		status.Problem = event.CodeArchiveMismatch
	case errors.Is(err, event.ErrArchiveDamaged):
		status.Problem = event.CodeArchiveDamaged
	default:
		status.Problem = event.CodeArchiveUnavailable
	}
}
