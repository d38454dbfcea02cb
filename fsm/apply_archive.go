package fsm

import (
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// setArchive changes the setting of the archive.
func setArchive(tx *transaction, c *event.SetArchive) event.Result {
	a := writableArchive(tx)
	if c.Enabled != nil {
		a.Enabled = *c.Enabled
	}
	if c.KeepLocalMs != nil {
		a.KeepLocalMs = *c.KeepLocalMs
	}
	a.TakeOver = a.TakeOver || c.TakeOver
	a.Used = a.Used || a.Enabled
	a.SetAt = tx.index
	return archiveChanged(tx)
}

func claimArchive(tx *transaction, c *event.ClaimArchive) event.Result {
	writableArchive(tx).Claim(c.Token, c.Found)
	return archiveChanged(tx)
}

// archiveRuns adds a pack, and lets its runs point to it. Only the current leader's packs are accepted, because a leader
// deletes the unknown objects of earlier terms.
func archiveRuns(tx *transaction, c *event.ArchiveRuns) (event.Result, error) {
	mt := &tx.changes.Meta
	known, err := findPack(tx, c.Pack)
	switch {
	case err != nil:
		return event.Result{}, err
	case known != nil && known.SHA256 == c.SHA256:
		return event.Result{}, nil // a repetition
	case known != nil, !tx.state.archive.Used, c.Pack.Cluster != mt.ClusterID, c.Pack.Term != mt.LeaderTerm:
		return refuse(event.ErrStaleVerdict), nil
	}
	pack := &stored.Pack{ID: c.Pack, Size: c.Size, SHA256: c.SHA256, LastEnd: c.LastEnd}
	var members []stored.StreamID
	for i := range c.Runs {
		moved, err := moveRun(tx, c.Pack, &c.Runs[i])
		if err != nil {
			return event.Result{}, err
		}
		if moved {
			members = append(members, stored.StreamID(c.Runs[i].SID))
		} else {
			pack.StaleSince = tx.now
			noteErasure(tx) // the archive has got the content after its deletion
		}
	}
	a := writableArchive(tx)
	if pack.Runs = uint64(len(members)); pack.Runs > 0 {
		a.Packs++
		a.Bytes += pack.Size
	} else {
		pack.RetiredAt = tx.index
		a.RetiredPacks++
	}
	tx.changes.AddPack(pack, members)
	tx.effects.Write(pack.Encode())
	return archiveChanged(tx), nil
}

// moveRun lets a run point to a new pack. It returns false if the run is deleted, or the pack does not have all of it.
func moveRun(tx *transaction, pack event.PackID, packed *event.PackedRun) (bool, error) {
	sid := stored.StreamID(packed.SID)
	p := &stored.Pointer{Pack: pack, PackedRun: *packed}
	old, err := findPointer(tx, sid)
	if err != nil {
		return false, err
	}
	if old != nil {
		if old.Pack == pack || old.Chain != p.Chain || old.Tail() != p.Tail() {
			return false, nil
		}
		if p.Deleted = old.Deleted; p.Deleted {
			p.Summary = nil
		}
		setPointer(tx, p)
		return true, leavePack(tx, old.Pack)
	}
	r, inMemory := tx.state.runLookup.memoryRun(sid)
	if !inMemory { // it is not put into the cache, because it would replace runs that are in use
		if r, err = stored.LiveRun(tx.state.latest.Txn, sid); err != nil {
			return false, err
		}
	}
	if r == nil || !r.Ended() || r.Chain != p.Chain || r.Tail != p.Tail() {
		return false, nil
	}
	setPointer(tx, p)
	tx.changes.SetWaiting(r, false)
	writableArchive(tx).Runs++
	return true, nil
}

// forgetPacks removes retired packs, and the deletions whose content has left the archive.
func forgetPacks(tx *transaction, c *event.ForgetPacks) (event.Result, error) {
	a := writableArchive(tx)
	for _, id := range c.Packs {
		p, err := findPack(tx, id)
		if err != nil {
			return event.Result{}, fmt.Errorf("pack %s: %w", id.Name(), err)
		}
		if p != nil && p.Runs == 0 {
			tx.changes.ForgetPack(id)
			tx.effect(id.Term, id.Number)
			a.RetiredPacks--
		}
	}
	a.ForgetErasures(c.ErasedThrough)
	return archiveChanged(tx), nil
}
