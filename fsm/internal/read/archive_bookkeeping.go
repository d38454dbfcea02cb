package read

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// ArchiveReader gives the code that writes the archive what it must know: which ended runs wait for the archive, and which runs
// are in which pack. A pack is an object in the archive with many ended runs, and a block is a range of it that is read with one
// request. The state has a pointer for each archived run, which names its pack and its blocks.
//
// Each result includes at least the entries that were applied before the call. It can be called from any goroutine.
type ArchiveReader struct {
	state *state.State
	flush func(context.Context) error
}

// NewArchiveReader returns a reader of the archive's data in s. flush must return when Badger has all applied entries.
func NewArchiveReader(s *state.State, flush func(context.Context) error) ArchiveReader {
	return ArchiveReader{s, flush}
}

// ArchiveState is the setting of the archive and its counts.
type ArchiveState struct {
	stored.Archive
	// WaitingRuns is the number of ended runs that are in no pack.
	WaitingRuns uint64
}

// ArchiveRun is an ended run that is in a pack or waits for one.
type ArchiveRun struct {
	SID event.SID
	// Deleted says that the run is deleted and forks still read it. The fields below are then not set.
	Deleted bool
	ID      event.RunID
	Thread  event.ThreadID
	Ordinal event.Ordinal
	EndedAt event.Time
	Bytes   uint64 // of its records, not compressed
	// MetadataHash is the SHA-256 of the metadata. It makes two ArchiveRun values differ after a change of the metadata, which
	// also changes the run's rows in the archive's tables.
	MetadataHash [32]byte
}

func archiveRun(r *stored.Run) ArchiveRun {
	return ArchiveRun{
		SID: event.SID(r.SID), ID: r.ID, Thread: r.Thread, Ordinal: r.Ordinal, EndedAt: r.EndedAt, Bytes: r.Bytes,
		MetadataHash: sha256.Sum256(r.Metadata),
	}
}

// Archive returns the state of the archive. It reads only memory.
func (rd *ArchiveReader) Archive() *ArchiveState {
	s := rd.state
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	// The waiting runs are all runs, minus the open ones, minus the archived ones.
	return &ArchiveState{*s.Archive, s.Active.Meta.Runs - uint64(len(s.OpenRuns.BySID)) - s.Archive.Runs}
}

// viewFlushed calls f with a view that has all entries that were applied before the call.
func (rd *ArchiveReader) viewFlushed(ctx context.Context, f func(*stored.View) error) error {
	if err := rd.flush(ctx); err != nil {
		return err
	}
	return rd.state.ViewStored(f)
}

// indexedAtOnce is how many heads one step of building the index of waiting runs reads.
const indexedAtOnce = 1000

// WaitingRuns returns at most limit ended runs that are in no pack, in the order of their ends. It returns none before
// the archive was first enabled. The first call on a node reads the heads of all runs.
func (rd *ArchiveReader) WaitingRuns(ctx context.Context, limit int) (runs []ArchiveRun, err error) {
	if a := rd.Archive(); !a.Used || a.WaitingRuns == 0 || limit <= 0 {
		return nil, nil
	}
	// The waiting runs come from a local index, which is built on demand. The flush is done once, before the loop's first pass.
	// Each pass then reads the runs if the index is whole. Otherwise it lets the goroutine that writes to Badger build another
	// part.
	for err, whole := rd.flush(ctx), false; !whole; {
		var st *stored.Store
		if err == nil {
			err = rd.state.ViewStored(func(v *stored.View) (err error) {
				st = v.Store
				if whole, _, err = stored.WaitingIndexed(v.Txn); !whole {
					return err
				}
				return stored.EachWaiting(v.Txn, limit, func(r *stored.Run) { runs = append(runs, archiveRun(r)) })
			})
		}
		if err != nil {
			return nil, err
		}
		if !whole {
			err = rd.state.Tasks.Await(ctx, st, func() error {
				defer rd.state.RenewView() // so that the next pass sees the new part
				return st.IndexWaiting(indexedAtOnce)
			})
		}
	}
	return runs, nil
}

// packsAtOnce is how many packs are read with one view.
const packsAtOnce = 1000

// EachPack calls f with all packs, in the order of their ids. This includes retired packs, which have no runs any more. It stops
// at f's first error. f runs while no view is open, so it can take long, and can change the state.
func (rd *ArchiveReader) EachPack(ctx context.Context, f func(stored.Pack) error) error {
	for after := (command.PackID{}); ; {
		var packs []stored.Pack
		err := rd.viewFlushed(ctx, func(v *stored.View) (err error) {
			packs, err = stored.PacksAfter(v.Txn, after, packsAtOnce)
			return err
		})
		for i := 0; err == nil && i < len(packs); i++ {
			after, err = packs[i].ID, f(packs[i])
		}
		if err != nil || len(packs) < packsAtOnce {
			return err
		}
	}
}

// Pack returns a pack, or nil if the state does not have it.
func (rd *ArchiveReader) Pack(id command.PackID) (*stored.Pack, error) {
	value, err := rd.state.CurrentPair(stored.PackKey(id))
	if err != nil {
		return nil, err
	}
	p, err := stored.DecodePack(id, value)
	return p, rd.state.StopIfDamaged(err)
}

// PackRuns returns the runs that point to a pack, in the pack's order.
func (rd *ArchiveReader) PackRuns(ctx context.Context, id command.PackID) (runs []ArchiveRun, err error) {
	err = rd.viewFlushed(ctx, func(v *stored.View) error {
		var sids []stored.StreamID
		err := stored.PackMembers(v.Txn, id, func(sid stored.StreamID, p *stored.Pointer) error {
			sids, runs = append(sids, sid), append(runs, ArchiveRun{SID: p.SID, Deleted: p.Deleted})
			return nil
		})
		if err != nil {
			return err
		}
		liveRun, err := stored.LiveRuns(v.Txn, sids)
		for i := 0; err == nil && i < len(sids); i++ {
			var r *stored.Run
			if r, err = liveRun(sids[i]); r != nil {
				runs[i] = archiveRun(r)
			} else if err == nil && !runs[i].Deleted {
				err = fmt.Errorf("%w: run %s has a pointer and no head", stored.ErrDamaged, sids[i])
			}
		}
		return err
	})
	return runs, err
}

// PackBlocks returns the blocks of the runs that point to a pack.
func (rd *ArchiveReader) PackBlocks(ctx context.Context, id command.PackID) (blocks []stored.Block, err error) {
	err = rd.viewFlushed(ctx, func(v *stored.View) error {
		return stored.PackMembers(v.Txn, id, func(_ stored.StreamID, p *stored.Pointer) error {
			for at, tail := event.Offset(0), p.Tail(); at < tail; {
				block, _, end := p.BlockAt(at)
				blocks, at = append(blocks, block), end
			}
			return nil
		})
	})
	return blocks, err
}
