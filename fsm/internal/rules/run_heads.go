package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// How commands find, create, change and delete runs.
//
// The active overlay (tx.changes) holds the changes that are not on disk yet. Readers can share a run from any older layer, so
// a command changes only the active overlay's copy: see [writableRun]. The overlay's Mark records which keys of the run the next
// flush must write, with an estimate of their bytes. tx.effects is the state hash, which the nodes compare.

// findRun returns the run with that id. The error is event.ErrRunNotFound if it is proved that there is none,
// event.ErrRunDeleted, or damage.
func findRun(tx *transaction, id event.RunID) (*stored.Run, error) {
	return tx.state.FindRun(id)
}

// existingRun returns the run that a command names, or a refusal if there is none.
func existingRun(tx *transaction, id event.RunID) (*stored.Run, event.Refusal, error) {
	r, err := findRun(tx, id)
	if errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) {
		return nil, err.(event.Refusal), nil
	}
	return r, nil, err
}

// newRun returns a run that is not part of the state yet. position is that of the command in its log entry, and becomes part of
// the run's internal id (SID). strict says that its events must follow the strict grammar.
func newRun(tx *transaction, position int, id event.RunID, thread event.ThreadID, parent event.RunID, strict bool) *stored.Run {
	return &stored.Run{
		ID: id, Thread: thread, Parent: parent, SID: stored.NewStreamID(tx.index, position), Strict: strict,
		Status: event.StatusRunning, StartedAt: tx.now, UpdatedAt: tx.now, Tagged: tx.level >= command.LevelSafeDefaults}
}

// addRun adds a new run to the state.
func addRun(tx *transaction, r *stored.Run) error {
	if err := joinThread(tx, r); err != nil {
		return err
	}
	o := tx.changes
	o.SetName(r.ID, stored.NameEntry{SID: r.SID})
	o.SetRun(r)
	o.Mark(r.SID, stored.ChangeCreated, 80) // about 80 bytes in the flush
	o.AddRunName(r.ID)
	tx.state.OpenRuns.Add(r)
	o.Meta.Runs++
	touchIndex(tx, r)
	tx.announce(event.ChangeCreated, r)
	return nil
}

// writableRun returns the active overlay's copy of the run, which can be changed.
func writableRun(tx *transaction, r *stored.Run) *stored.Run {
	if tx.changes.Runs[r.SID] == r {
		return r
	}
	copied := *r
	tx.changes.SetRun(&copied)
	return &copied
}

// runChanged must be called after a change of more than the run's tail. It updates the list of open runs, and the state hash.
func runChanged(tx *transaction, r *stored.Run) {
	tx.state.OpenRuns.Change(r)
	tx.effects.Write(r.EncodeHead())
	tx.effects.Write(r.Metadata)
}

// setMetadata replaces the run's metadata. r must be the active overlay's copy.
func setMetadata(tx *transaction, r *stored.Run, metadata []byte) {
	if len(metadata) == 0 && len(r.Metadata) == 0 {
		return
	}
	// Lists find runs by labels, which come from their metadata. The flush must remove the old labels from the index, so record
	// them before the metadata is replaced.
	tx.changes.Relabel(r)
	tx.changes.GrowByLabels(metadata)
	r.Metadata = append([]byte(nil), metadata...)
	r.MetadataBytes = uint64(len(metadata))
	tx.changes.Mark(r.SID, stored.ChangeMetadata, len(metadata))
	touchIndex(tx, r)
}

// touchIndex tells the search index that a run was created, has ended, has other metadata or was deleted.
func touchIndex(tx *transaction, r *stored.Run) { tx.state.TouchIndex(event.SID(r.SID)) }

// retainRun changes how long a run is kept after its end. r must be the active overlay's copy.
func retainRun(tx *transaction, r *stored.Run, ms *int64) {
	// Own counts the ended runs with their own retention time. An open run is counted when it ends.
	if r.Ended() {
		rt := &tx.changes.Meta.Retention
		if r.RetainMs != nil {
			rt.Own--
		}
		if ms != nil {
			rt.Own++
		}
		tx.changes.Mark(r.SID, stored.ChangeRetained, 128) // about 128 bytes in the flush
	}
	r.RetainMs = clonePointer(ms)
}

// dropRun removes an ended run from the state. purged says that retention is the reason.
func dropRun(tx *transaction, r *stored.Run, purged bool) error {
	if err := leaveThread(tx, r, purged); err != nil {
		return err
	}
	o := tx.changes
	if r.RetainMs != nil {
		o.Meta.Retention.Own--
	}
	o.SetName(r.ID, stored.NameEntry{SID: r.SID, Deleted: true, Purged: purged})
	// If streams were forked from the run, its records stay until the last fork is deleted.
	forked := tx.state.Sources[r.SID] > 0
	o.DropRun(r, forked)
	o.Meta.Runs--
	touchIndex(tx, r)
	tx.state.Cache.ForgetRun(r.ID, r.SID)
	tx.effects.WriteString("deleted")
	tx.effects.Write(r.SID[:])
	tx.touchRun(r)
	// The run can be a child with a pending interrupt. Then ForgetInterrupted removes it from those children, and its deletion can end
	// the call for which its caller waits (wakeCallers).
	tx.state.OpenRuns.ForgetInterrupted(r)
	if purged {
		tx.announce(event.ChangePurged, r)
	} else {
		tx.announce(event.ChangeDeleted, r)
	}
	if err := wakeCallers(tx, r); err != nil {
		return err
	}
	return eraseRun(tx, r, forked)
}

// reviveRun records that the run was written to. If its lease had expired, it is live again, because no other host has
// acquired the run. r must be the active overlay's copy.
func reviveRun(tx *transaction, r *stored.Run) {
	if r.Lease == event.LeaseStateLapsed {
		r.Lease = event.LeaseStateHeld
	}
	tx.state.OpenRuns.Change(r)
}
