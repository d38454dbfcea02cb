package rules

import (
	"fmt"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// The archive keeps ended runs in packs, which are objects in a bucket. An archived run has a pointer to its position in its
// pack. This file finds and changes pointers and packs, and updates them when a run ends, is patched or is deleted. Apply never
// reads a pack: all that it needs of an ended run is in the head, the producers and the interrupts, which stay on every node.
//
// Commands that are older than the archive also call these functions when they delete or patch. The functions change nothing
// replicated unless the archive was ever enabled (Archive.Used), so the state hashes of those commands stay the same.

// writableArchive returns the copy of the archive's state that a command may change. It belongs to the active overlay
// (tx.changes), which holds the changes that are not on disk yet.
func writableArchive(tx *transaction) *stored.Archive {
	if tx.changes.Archive == nil {
		tx.changes.Archive = clonePointer(tx.state.Archive)
		tx.changes.Grow(2 << 10) // about the bytes that this adds to the next flush
		tx.state.Archive = tx.changes.Archive
	}
	return tx.changes.Archive
}

// archiveChanged adds the archive's state to the state hash.
func archiveChanged(tx *transaction) command.Result {
	tx.effects.Write(tx.state.Archive.Encode())
	return command.Result{}
}

// findPair returns the value of a key that is written with [stored.Overlay.SetPair]: from the overlays, or else from Badger.
// The value is empty if there is none.
func findPair(tx *transaction, key []byte) ([]byte, error) {
	if value, ok := tx.state.MemoryPair(key); ok {
		return value, nil
	}
	value, _, err := badgerdb.LookUp(tx.state.Latest.Txn, key)
	return value, err
}

// findPack returns a pack, or nil.
func findPack(tx *transaction, id command.PackID) (*stored.Pack, error) {
	value, err := findPair(tx, stored.PackKey(id))
	if err != nil {
		return nil, err
	}
	return stored.DecodePack(id, value)
}

// findPointer returns a run's pointer, or nil.
func findPointer(tx *transaction, sid stored.StreamID) (*stored.Pointer, error) {
	if !tx.state.Archive.Used {
		return nil, nil
	}
	value, err := findPair(tx, stored.LogKey(stored.KeyPointer, sid))
	if err != nil {
		return nil, err
	}
	return stored.DecodePointer(sid, value)
}

func setPointer(tx *transaction, p *stored.Pointer) {
	value := p.Encode()
	tx.changes.SetPair(stored.LogKey(stored.KeyPointer, stored.StreamID(p.SID)), value)
	tx.effects.Write(p.SID[:])
	tx.effects.Write(value)
}

// changePack calls change with a pack that a pointer names, and stores the result.
func changePack(tx *transaction, id command.PackID, change func(*stored.Pack)) error {
	p, err := findPack(tx, id)
	if err != nil {
		return err
	}
	if p == nil || p.Runs == 0 {
		return fmt.Errorf("%w: a run points to pack %s, which has no runs", stored.ErrDamaged, id.Name())
	}
	change(p)
	tx.changes.SetPack(p)
	// Add the change to the state hash.
	tx.effect(id.Term, id.Number, p.Runs, uint64(p.StaleSince))
	return nil
}

// outdatePack marks a pack for rewriting. StaleSince is the time from which its content is outdated, or 0.
func outdatePack(tx *transaction, id command.PackID) error {
	return changePack(tx, id, func(p *stored.Pack) {
		if p.StaleSince == 0 {
			p.StaleSince = tx.now
		}
	})
}

// leavePack subtracts a run from its pack. If other runs stay, the pack must be rewritten: it still has this run's
// content, and a later deletion of the run would not find it there.
func leavePack(tx *transaction, id command.PackID) error {
	return changePack(tx, id, func(p *stored.Pack) {
		if p.StaleSince == 0 {
			p.StaleSince = tx.now
		}
		if p.Runs--; p.Runs > 0 {
			return
		}
		// The last run has left, so the pack is retired, and the leader can delete it from the bucket.
		p.RetiredAt = tx.index
		a := writableArchive(tx)
		a.Packs--
		a.Bytes -= p.Size
		a.RetiredPacks++
		// An inherited pack was written by the cluster from which this one was restored.
		if id.Cluster != tx.changes.Meta.ClusterID {
			a.InheritedPacks--
		}
	})
}

// recordErasure records that something was deleted whose content is still in this node's files, so that a later erasure
// removes it. The archive has that content, too, at least in its continuous backup.
func recordErasure(tx *transaction) {
	tx.state.Deletions.Add(1)
	if tx.state.Archive.Used {
		writableArchive(tx).NoteErasure(tx.now, tx.index)
	}
}

// markUnarchived records that a run has ended and is in no pack.
func markUnarchived(tx *transaction, r *stored.Run) {
	if tx.state.Archive.Used {
		tx.changes.SetWaiting(r, true)
	}
}

// archivedRunPatched marks the pack of a run whose metadata has changed, because the pack's tables have the old one.
func archivedRunPatched(tx *transaction, r *stored.Run) error {
	if !r.Ended() {
		return nil
	}
	p, err := findPointer(tx, r.SID)
	if p == nil {
		return err
	}
	return outdatePack(tx, p.Pack)
}

// eraseRun removes a deleted run from the archive's state. forked says that streams which were forked from the run still read
// its records. Then the run keeps its pointer.
func eraseRun(tx *transaction, r *stored.Run, forked bool) error {
	recordErasure(tx)
	p, err := findPointer(tx, r.SID)
	// The run is in no pack yet, so it only leaves the queue for one.
	if p == nil {
		tx.changes.SetWaiting(r, false)
		return err
	}
	a := writableArchive(tx)
	a.Runs--
	if !forked {
		return removePointer(tx, p)
	}
	a.ForkedRuns++
	p.Deleted, p.Summary = true, nil
	setPointer(tx, p)
	return outdatePack(tx, p.Pack) // its tables must lose the run's rows
}

// eraseForkedRun removes a deleted run from the archive's state after its last fork was deleted.
func eraseForkedRun(tx *transaction, sid stored.StreamID) error {
	p, err := findPointer(tx, sid)
	if p == nil {
		return err
	}
	writableArchive(tx).ForkedRuns--
	return removePointer(tx, p)
}

// removePointer overwrites a pointer with an empty value, because Badger can bring a deleted key back. The sweep, which cleans up
// after deleted runs in the background, removes the key later.
func removePointer(tx *transaction, p *stored.Pointer) error {
	tx.changes.SetPair(stored.LogKey(stored.KeyPointer, stored.StreamID(p.SID)), nil)
	return leavePack(tx, p.Pack)
}

// inheritArchive is called after a restore. It counts all packs as written by an earlier cluster. SetAt is 0 if the archive
// was never set.
func inheritArchive(tx *transaction) {
	if tx.state.Archive.SetAt > 0 {
		writableArchive(tx).Inherit()
		archiveChanged(tx)
	}
}
