package state

import (
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// How a read gets records that are only in the archive. There, an ended run is in a pack, which is an object in a bucket. The
// run's pointer says which blocks of that pack have its records.
//
// A read begins with a view, which is a read transaction of Badger. While a view is open, Badger keeps all data that is removed.
// So a read pauses before it waits for the bucket: it gives up its view, and so do the other reads of its group. Records never
// change, so a later view is as good, unless the log was deleted in between.

// errNotLocal says that the records must be read from the archive.
var errNotLocal = errors.New("fsm: the records are only in the archive")

// ErrDeletedMeanwhile is the error of a paused read whose log was deleted. Reads of several logs start again.
var ErrDeletedMeanwhile = fmt.Errorf("%w: %w", ErrThreadChanged, event.ErrRunDeleted)

// ArchiveAccess is the part of a [LogRead] that deals with the archive.
type ArchiveAccess struct {
	State   *State          // nil if the cluster has never used an archive
	Pointer *stored.Pointer // set when it is known that the records are only in the archive
	paused  bool            // the view is given up; the store is still held
	group   *[]*LogRead     // the reads that pause together, or nil
}

// PauseTogether makes the reads a group. Only one goroutine can use them.
func PauseTogether(runs ...*RunRead) {
	// Without an archive, no read ever pauses.
	if len(runs) == 0 || runs[0].State == nil {
		return
	}
	group := make([]*LogRead, len(runs))
	for i, s := range runs {
		group[i], s.group = &s.LogRead, &group
	}
}

// Pause gives up the views of the read and of its group.
func (s *LogRead) Pause() {
	if s.paused {
		return
	}
	s.paused = true
	s.Retire() // gives up the view
	if s.group != nil {
		group := *s.group
		*s.group = nil
		for _, other := range group {
			other.Pause()
		}
	}
}

// Close ends the read.
func (s *LogRead) Close() {
	if !s.paused {
		s.paused = true
		s.Retire()
	}
	s.Store.Release()
}

// withView calls f with the read's view, or with a new one if the read has paused. A large flush is written in several
// transactions, and the new view must not fall between them: a deleted run that has lost its pointer and still has its head
// would look like damage.
func (s *LogRead) withView(f func(*stored.View) error) error {
	if !s.paused {
		return f(s.View)
	}
	return s.Store.ViewWhole(func(txn *badger.Txn) error { return f(&stored.View{Store: s.Store, Txn: txn}) })
}

// eachLocal reads records [from, to) from Badger. It fails with errNotLocal if the rest of them is in the archive.
func (s *LogRead) eachLocal(ctx context.Context, from, to event.Offset, f func(event.Record) bool) error {
	if s.Pointer != nil {
		return errNotLocal
	}
	return s.withView(func(v *stored.View) error {
		err := v.EachStored(ctx, s.SID, from, to, f)
		if s.State == nil || !errors.Is(err, stored.ErrDamaged) {
			return err
		}
		return s.explainMissing(v.Txn, err)
	})
}

// explainMissing returns the error for records that Badger cannot deliver. It is damage only if this node must have them.
func (s *LogRead) explainMissing(txn *badger.Txn, damage error) (err error) {
	// A pointer says where the archive has the records, so this node need not have them.
	if s.Pointer, err = stored.GetPointer(txn, s.SID); s.Pointer != nil {
		return errNotLocal
	}
	// A paused read uses a newer view than the one with which it began. The log can have been deleted in between.
	if err == nil && s.paused {
		var exists bool
		if exists, err = stored.LogExists(txn, s.SID); err == nil && !exists {
			return ErrDeletedMeanwhile
		}
	}
	return errors.Join(damage, err)
}

// eachArchived reads records [from, to) from the run's pack.
func (s *LogRead) eachArchived(ctx context.Context, from, to event.Offset, f func(event.Record) bool) error {
	s.Pause()
	for more := true; more && from < to; {
		block, _, _ := s.Pointer.BlockAt(from)
		// Wait until the request has memory for a block that is larger than usual. Further down, do so for its decompressed records.
		if err := memory.Reserve(ctx, memory.Need{Bytes: stored.LargeBytes(block), Remote: true}); err != nil {
			return err
		}
		contents, err := s.State.ReadBlocks(ctx, s.Store, []stored.Block{block})
		// The pack is missing or has other bytes. If the run has moved to a new pack meanwhile, try again there.
		if errors.Is(err, event.ErrArchiveDamaged) {
			if err = s.followPointer(err); err == nil {
				continue
			}
		}
		if err == nil {
			err = memory.Reserve(ctx, memory.Need{Bytes: s.Pointer.UnpackedSize(contents[0], from), Remote: true})
		}
		if err != nil {
			return err
		}
		err = s.Store.EachInBlock(s.Pointer, contents[0], from, func(r event.Record) bool {
			from, more = r.Offset+1, f(r)
			return more && from < to
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// followPointer takes the run's current pointer, because the pack can have been rewritten and deleted since the read
// began. If the run is still in the same pack, that pack is really damaged, and the error damage is returned.
func (s *LogRead) followPointer(damage error) error {
	value, err := s.State.CurrentPair(stored.LogKey(stored.KeyPointer, s.SID))
	if err != nil {
		return err
	}
	p, err := stored.DecodePointer(s.SID, value)
	switch {
	case err != nil:
		return err
	case p == nil:
		return ErrDeletedMeanwhile
	case p.Pack == s.Pointer.Pack:
		return damage
	}
	s.Pointer = p
	return nil
}

// Locate reports whether the run's records are only in the archive, because this node has no copy. Then it also sets s.Pointer.
func (s *RunRead) Locate() (archived bool, err error) {
	if s.State != nil && s.Pointer == nil && s.Run.Ended() {
		err = s.withView(func(v *stored.View) (err error) {
			s.Pointer, err = stored.PointerWithoutCopy(v.Txn, s.SID)
			return err
		})
	}
	return s.Pointer != nil, err
}

// ErrThreadChanged says that a run was deleted, or a flush ended, while runs were read.
var ErrThreadChanged = errors.New("fsm: the thread changed while it was read")

// MaxThreadTries is how often a read starts again because of ErrThreadChanged.
const MaxThreadTries = 10
