package rules

import (
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the archive, which keeps ended runs in packs in a bucket. These commands change its setting, add a
// pack, and forget packs that no run uses. An archived run has a pointer, which is its position in its pack.
//
// A pack is "stale" if it has outdated content, so that the leader must rewrite it. It is "retired" if no run points to it.
// tx.effect, tx.effects and archiveChanged add a change to the state hash, which the nodes compare.

// setArchive changes the setting of the archive.
func setArchive(tx *transaction, c *command.SetArchive) command.Result {
	a := writableArchive(tx)
	if c.Enabled != nil {
		a.Enabled = *c.Enabled
	}
	if c.KeepLocalMs != nil {
		a.KeepLocalMs = *c.KeepLocalMs
	}
	// A leader claims the bucket folder by writing a token to it, and stops if it finds the token of another cluster. TakeOver
	// lets it use the folder anyway. It stays set until the next claimArchive.
	a.TakeOver = a.TakeOver || c.TakeOver
	a.Used = a.Used || a.Enabled
	a.SetAt = tx.index
	return archiveChanged(tx)
}

// claimArchive records a token with which the leader will mark the bucket folder as this cluster's. c.Found is the token that
// the folder has now, which must not be forgotten to make room for the new one.
func claimArchive(tx *transaction, c *command.ClaimArchive) command.Result {
	writableArchive(tx).Claim(c.Token, c.Found)
	return archiveChanged(tx)
}

// archiveRuns adds a pack, and lets its runs point to it. Only the current leader's packs are accepted, because a leader
// deletes the unknown objects of earlier terms.
func archiveRuns(tx *transaction, c *command.ArchiveRuns) (command.Result, error) {
	meta := &tx.changes.Meta
	existing, err := findPack(tx, c.Pack)
	switch {
	case err != nil:
		return command.Result{}, err
	case existing != nil && existing.SHA256 == c.SHA256:
		return command.Result{}, nil // a retry of the command
	// The id belongs to another pack, the archive was never enabled, or the pack is from another cluster or leader term.
	case existing != nil, !tx.state.Archive.Used, c.Pack.Cluster != meta.ClusterID, c.Pack.Term != meta.LeaderTerm:
		return refuse(event.ErrStaleVerdict), nil
	}
	before, err := readPackedRuns(tx, c.Runs)
	if err != nil {
		return command.Result{}, err
	}
	pack := &stored.Pack{ID: c.Pack, Size: c.Size, SHA256: c.SHA256, LastEnd: c.LastEnd}
	var movedRuns []stored.StreamID
	for i := range c.Runs {
		moved, err := moveRun(tx, c.Pack, &c.Runs[i], before)
		if err != nil {
			return command.Result{}, err
		}
		if moved {
			movedRuns = append(movedRuns, stored.StreamID(c.Runs[i].SID))
		} else {
			// The pack has a copy of the run to which nothing points, so it is stale from the start.
			pack.StaleSince = tx.now
			recordErasure(tx) // the pack can have content of a run that was deleted meanwhile
		}
	}
	a := writableArchive(tx)
	// If none of the runs could be moved, the pack is retired at once.
	if pack.Runs = uint64(len(movedRuns)); pack.Runs > 0 {
		a.Packs++
		a.Bytes += pack.Size
	} else {
		pack.RetiredAt = tx.index
		a.RetiredPacks++
	}
	tx.changes.AddPack(pack, movedRuns)
	tx.effects.Write(pack.Encode())
	return archiveChanged(tx), nil
}

// packedRuns is what the state had about the runs of a new pack before the command.
type packedRuns struct {
	pointers map[stored.StreamID][]byte      // encoded, as Badger has them. A newer pointer can be in memory
	heads    map[stored.StreamID]*stored.Run // complete only for the runs without a pointer. nil: deleted
}

// readPackedRuns reads the pointers and heads of all runs in bulk, because Apply handles no append in the meantime. It puts
// nothing into the cache, where it would replace runs that are in use.
func readPackedRuns(tx *transaction, runs []command.PackedRun) (p packedRuns, err error) {
	sids := make([]stored.StreamID, len(runs))
	for i := range runs {
		sids[i] = stored.StreamID(runs[i].SID)
	}
	if p.pointers, err = stored.LookUpLogs(tx.state.Latest.Txn, stored.KeyPointer, sids); err != nil {
		return p, err
	}
	p.heads = make(map[stored.StreamID]*stored.Run, len(sids))
	var unread []stored.StreamID
	for _, sid := range sids {
		if r, inMemory := tx.state.MemoryRun(sid); inMemory {
			p.heads[sid] = r
		} else if len(p.pointers[sid]) == 0 {
			unread = append(unread, sid)
		}
	}
	values, err := stored.LookUpLogs(tx.state.Latest.Txn, stored.KeyHead, unread)
	for _, sid := range unread {
		if value, found := values[sid]; err == nil && found && !stored.IsDeleted(value) {
			p.heads[sid] = new(stored.Run)
			p.heads[sid].Head, err = stored.DecodeHead(value)
		}
	}
	return p, err
}

// moveRun lets a run point to a new pack. It returns false if the run is deleted, or the pack does not have all of it. The
// tail and the chain, which is the rolling hash of the run's records, show whether the pack has the same records.
func moveRun(tx *transaction, pack command.PackID, packed *command.PackedRun, before packedRuns) (bool, error) {
	sid := stored.StreamID(packed.SID)
	p := &stored.Pointer{Pack: pack, PackedRun: *packed}
	value, inMemory := tx.state.MemoryPair(stored.LogKey(stored.KeyPointer, sid))
	if !inMemory {
		value = before.pointers[sid]
	}
	old, err := stored.DecodePointer(sid, value)
	if err != nil {
		return false, err
	}
	// The run is already archived, and moves from its old pack to the new one. leavePack makes the old one stale, and retires
	// it if this was its last run.
	if old != nil {
		if old.Pack == pack || old.Chain != p.Chain || old.Tail() != p.Tail() {
			return false, nil
		}
		// A deleted run keeps its pointer while forks read it. It stays deleted, and lists must not get its summary.
		if p.Deleted = old.Deleted; p.Deleted {
			p.Summary = nil
		}
		setPointer(tx, p)
		return true, leavePack(tx, old.Pack)
	}
	// The run is archived for the first time, so it leaves the queue of the runs that wait for a pack.
	r := before.heads[sid]
	if r == nil || !r.Ended() || r.Chain != p.Chain || r.Tail != p.Tail() {
		return false, nil
	}
	setPointer(tx, p)
	tx.changes.SetWaiting(r, false)
	writableArchive(tx).Runs++
	return true, nil
}

// forgetPacks removes the retired packs that the leader has deleted from the bucket. The state also lists the deletions of runs
// whose content the archive may still have ("erasures"). forgetPacks removes those up to the log index c.ErasedThrough.
func forgetPacks(tx *transaction, c *command.ForgetPacks) (command.Result, error) {
	a := writableArchive(tx)
	for _, id := range c.Packs {
		p, err := findPack(tx, id)
		if err != nil {
			return command.Result{}, fmt.Errorf("pack %s: %w", id.Name(), err)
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
