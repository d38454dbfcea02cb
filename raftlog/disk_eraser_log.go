package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
	"github.com/runlog/runlog/raftlog/trimming"
)

// logEraser removes all present entries from the files of the log, and all received snapshots. An erasure needs that, because
// they can still have the events of deleted runs.
//
// It uses the usual way: a snapshot, and then the compactor trims the log. So a leader keeps the entries that a member or
// the continuous backup needs. The log never becomes empty, because Raft would then take snapshots again and again.
type logEraser struct {
	closeSignals
	raft  *raft.Raft
	state interface {
		Applied() uint64
		WaitApplied(ctx context.Context, index uint64) error
	}
	propose   func(context.Context, command.Command) (command.Result, error)
	files     *logstore.Log
	log       *trimming.Log
	snapshots *snapshot.Store
	// maxWait is how long a leader keeps the old entries for a member or the continuous backup. After that, it removes them,
	// and the member or the backup needs a full copy of the state.
	maxWait time.Duration
}

// emptyCommand is a no-op: it deletes the run with the empty id, which cannot exist. Nodes of all versions can apply it.
var emptyCommand = command.DeleteRun{}

// erase returns nil when no file has an entry that was stored before the call. It needs a leader.
func (e *logEraser) erase(ctx context.Context) error {
	// Renew begins to replace the files of the log. It needs a new entry, which ends the old files, and then the removal of
	// all entries up to that one. finish returns nil when the old files are gone.
	finish, err := e.files.Renew()
	if err != nil {
		return err
	}
	if err := e.addEntry(ctx); err != nil {
		return err
	}
	last := e.raft.LastIndex() // the old files end here or before
	// One more entry must follow, so that the log is not empty after the trim.
	if err := e.applyAfter(ctx, last); err != nil {
		return err
	}
	if err := e.snapshot(ctx, last); err != nil {
		return fmt.Errorf("take a snapshot: %w", err)
	}
	if err := e.trim(ctx, last); err != nil {
		return err
	}
	return finish()
}

// addEntry returns nil when this node has applied a new entry.
func (e *logEraser) addEntry(ctx context.Context) error {
	result, err := e.propose(ctx, emptyCommand)
	if err == nil {
		err = e.state.WaitApplied(ctx, result.Index)
	}
	if err != nil {
		return fmt.Errorf("write to the log: %w", err)
	}
	return nil
}

// applyAfter returns nil when this node has applied an entry after index.
func (e *logEraser) applyAfter(ctx context.Context, index uint64) error {
	for e.state.Applied() <= index { // more than once only if a new leader has replaced entries
		if err := e.addEntry(ctx); err != nil {
			return err
		}
	}
	return nil
}

// snapshot takes a snapshot that includes the entry at index. It also checks that no snapshot from another node is left: one
// that was never restored still contains a whole state, with the deleted content. Newer snapshots replace it, so a later
// attempt can succeed.
func (e *logEraser) snapshot(ctx context.Context, index uint64) error {
	if err := e.await(ctx, e.raft.Snapshot()); err != nil {
		return err
	}
	received, err := e.snapshots.HasReceived()
	if err == nil && (received || e.snapshots.Latest() < index) {
		err = errors.New("a snapshot of another node is still in use")
	}
	return err
}

// trim returns nil when the log has no entry up to index. A snapshot must include that entry.
func (e *logEraser) trim(ctx context.Context, index uint64) error {
	// Release only allows the removal. The compactor removes the entries when nobody needs them, and this loop waits for that.
	e.log.Release(index)
	for began := time.Now(); ; {
		first, err := e.log.FirstIndex()
		if err != nil || first == 0 || first > index {
			return err
		}
		if time.Since(began) > e.maxWait {
			// Remove the entries before index+1 now, whoever still needs them.
			e.log.Trim(func() uint64 { return index + 1 })
		}
		if err := sleep.For(ctx, trimEvery/10); err != nil {
			return err
		}
	}
}
