package archive

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file switches the archive on and off. Before it is switched on, and before a node joins, the leader checks that the nodes
// see the same bucket.

// applySettingWithin is how long [Archive.Set] waits for the leader to act on a new setting.
const applySettingWithin = 3 * time.Second

// Set changes the cluster's setting. If the archive is on afterwards, all ended runs begin to move to the bucket. Besides the
// errors of a proposal, Set returns *[event.ArchiveMismatch] and [event.ErrArchiveUnavailable] if it cannot switch the archive
// on.
func (a *Archive) Set(ctx context.Context, change event.ArchiveChange) error {
	if change.Enabled != nil && *change.Enabled {
		if err := a.checkCanEnable(ctx); err != nil {
			return err
		}
	}
	result, err := a.Log.Propose(ctx, command.SetArchive(change))
	if err != nil {
		return err
	}
	if result.Refusal != nil {
		return result.Refusal
	}
	// The operator reads the status next. It should show a new conflict with another cluster at once, and no conflict that has
	// just ended. So wait until the leader has acted on the setting: it responds to Follow when it has acted on that log entry.
	_, _ = a.callLeader(ctx, request{Follow: result.Index}) // the setting is changed in any case
	return nil
}

// checkCanEnable returns an error if the archive cannot be switched on.
func (a *Archive) checkCanEnable(ctx context.Context) error {
	if err := a.Log.ReadIndex(ctx); err != nil {
		return err
	}
	_, err := a.callLeader(ctx, request{CheckMembers: true})
	if errors.Is(err, event.ErrArchiveUnavailable) && a.State.Archive().Enabled {
		return nil // the archive is on already, and the status shows the bucket's problem
	}
	return err
}

// Admit returns *[event.ArchiveMismatch] if a node that wants to join does not see the cluster's bucket. raftAddr is its
// address for other nodes. If the node does not respond, Admit returns nil, because adding it fails with a better error.
func (a *Archive) Admit(ctx context.Context, id, raftAddr string) error {
	if err := a.Log.ReadIndex(ctx); err != nil {
		return err
	}
	// The node needs the bucket also while the archive is off, if the bucket still has packs (objects with archived runs).
	if s := a.State.Archive(); !s.Enabled && !hasPacks(s) {
		return nil
	}
	_, err := a.callLeader(ctx, request{CheckNew: map[string]string{id: raftAddr}})
	return err
}
