package stored

import (
	"fmt"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file has the part of the integrity check that covers archived runs: their pointers, their packs, and the counts of both.
// A pack is an object in the bucket with many ended runs, and a run's pointer says where it is in its pack. The file also checks the
// ids that a run has used, because archiving removes them.

// archiveCounts is what the check has found of the archive.
type archiveCounts struct {
	Archive        // only the counts
	listed  uint64 // the runs that the packs count
}

// pointer checks that a pointer has a pack, and that it fits its run or a fork needs it. A fork is a stream that reads its first
// records from another log.
func (p *integrityChecker) pointer(sid StreamID, value []byte) error {
	at, err := DecodePointer(sid, value)
	// An empty value is a pointer that was removed.
	if at == nil {
		return err
	}
	if value, err = badgerdb.Get(p.txn, PackKey(at.Pack)); err != nil {
		return err
	}
	r, err := LiveRun(p.txn, sid)
	switch {
	case err != nil:
		return err
	// The pack is forgotten, or pointer and head disagree: on whether the run is deleted, or on its records.
	case len(value) == 0, at.Deleted != (r == nil), r != nil && (r.Tail != at.Tail() || r.Chain != at.Chain):
		return fmt.Errorf("%w: the pointer of run %s does not match its head or its pack", ErrDamaged, sid)
	// A deleted run keeps its pointer while forks read it.
	case at.Deleted:
		p.archive.ForkedRuns++
	default:
		p.archive.Runs++
	}
	return nil
}

// pointerBytes estimates the bytes that are read for one pointer. The check reports them to p.read, whose error ends the check.
const pointerBytes = 128

// pack checks that a pack lists the runs that it counts.
func (p *integrityChecker) pack(id command.PackID, value []byte) error {
	pack, err := DecodePack(id, value)
	if pack == nil {
		return err
	}
	var runs uint64
	if err := PackMembers(p.txn, id, func(StreamID, *Pointer) error { runs++; return p.read(pointerBytes) }); err != nil {
		return err
	}
	if runs != pack.Runs {
		return fmt.Errorf("%w: pack %s has %d runs, there must be %d", ErrDamaged, id.Name(), runs, pack.Runs)
	}
	c := &p.archive
	// A pack without runs is "retired": the state still lists it.
	if c.listed += runs; runs == 0 {
		c.RetiredPacks++
		return nil
	}
	c.Packs++
	c.Bytes += pack.Size
	// A restored cluster "inherits" the packs that the earlier cluster has written.
	if id.Cluster != p.report.ClusterID {
		c.InheritedPacks++
	}
	return nil
}

// archiveCounts compares the pointers and packs with the counts in the archive's state.
func (p *integrityChecker) archiveCounts() error {
	a, err := getArchive(p.txn)
	if err != nil {
		return err
	}
	found, stored := p.archive.counts(), a.counts()
	for i := range stored {
		if *found[i] != *stored[i] || p.archive.listed != a.Runs+a.ForkedRuns {
			return fmt.Errorf("%w: there are %d archived runs in %d packs, which does not match the archive's counts", ErrDamaged, p.archive.Runs, p.archive.Packs)
		}
	}
	return nil
}

// used checks the ids, such as those of messages and tool calls, that a run has used. An ended run needs none of them. It loses them
// when it is archived, and a backup with its events does not bring them back. So an ended run may have none at all.
func (p *integrityChecker) used(r *Run) error {
	var used HashSet[grammar.IDHash]
	if err := ScanUsed(p.txn, r.SID, &used); err != nil || r.Ended() && used.Len() == 0 {
		return err
	}
	// Compare the stored ids with the count and the checksum in the run's head.
	err := ProveUsed(r, &used)
	if err != nil {
		if at, lookErr := GetPointer(p.txn, r.SID); at != nil || lookErr != nil {
			return lookErr // the run is archived, and only a part of its ids has been removed so far
		}
	}
	return err
}
