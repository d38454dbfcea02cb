package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
)

// A pack is an object in the bucket with many ended runs, and never changes. To remove deleted runs from it, the leader copies
// its other runs to a new pack. The same rewrite saves the runs of a damaged pack, and moves inherited packs to the cluster's
// own folder.
//
// A pack is stale if one of its runs was deleted or changed (StaleSince is set). It is retired when all its runs have left it
// (RetiredAt is set).

// inherited reports whether a pack is in the folder of the cluster from whose backup this one was restored.
func (l *leader) inherited(pack *fsm.Pack) bool { return pack.ID.Cluster != l.cluster }

// unreadPacks lets a loop over packs continue when one of them exists but cannot be read. A lifecycle rule of the bucket can
// have moved just this one to cold storage. If the whole bucket is down, another request fails first: the leader's check
// that it still owns the folder.
type unreadPacks struct{ first error }

// skip returns nil for the error of such a pack, and keeps the first one. It returns all other errors.
func (u *unreadPacks) skip(err error) error {
	if !errors.Is(err, event.ErrArchiveUnavailable) {
		return err
	}
	u.first = cmp.Or(u.first, err)
	return nil
}

// rewriteStale replaces the cluster's own stale packs. It looks for them only if the flag r.rewrite says that this step of the
// maintenance round is due. The packs that cannot be read stay in r.stale, and each later call tries them again. Such a retry does
// not look for new stale packs. Otherwise, as long as one pack is unreadable, each deletion would soon cost a new pack.
func (r *rounds) rewriteStale(ctx context.Context) error {
	if r.rewrite {
		r.stale = nil
		err := r.State.EachPack(ctx, func(pack fsm.Pack) error {
			if pack.RetiredAt == 0 && pack.StaleSince != 0 && !r.inherited(&pack) {
				r.stale = append(r.stale, pack.ID)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	var unread unreadPacks
	var left []command.PackID
	for _, id := range r.stale {
		// An unreadable pack is kept for the next call. Any other error ends the loop.
		if err := r.session.rewrite(ctx, id); unread.skip(err) != nil {
			return err
		} else if err != nil {
			left = append(left, id)
		}
	}
	r.rewrite, r.stale = false, left
	return unread.first
}

// errInterrupted ends a loop over the packs early.
var errInterrupted = errors.New("interrupted")

// copyInherited moves the runs of inherited packs to the cluster's own folder, until interrupted returns true.
func (s *session) copyInherited(ctx context.Context, interrupted func() bool) error {
	if s.State.Archive().InheritedPacks == 0 {
		return nil
	}
	var unread unreadPacks
	absent := make(map[string]bool) // the clusters whose whole folder is missing
	err := s.State.EachPack(ctx, func(pack fsm.Pack) error {
		switch {
		case pack.RetiredAt != 0 || !s.inherited(&pack) || s.isDamaged(pack.ID) || absent[pack.ID.Cluster]:
			return nil
		case interrupted():
			return errInterrupted
		}
		err := s.rewrite(ctx, pack.ID)
		// ErrArchiveMisplaced says that the pack's whole folder is missing, so that cluster's other packs are not tried.
		absent[pack.ID.Cluster] = errors.Is(err, event.ErrArchiveMisplaced)
		return unread.skip(err)
	})
	if errors.Is(err, errInterrupted) {
		return unread.first
	}
	return cmp.Or(err, unread.first)
}

// rewrite moves the runs of a pack to a new one. They come from this node's copies or from the pack. A run that is damaged in
// the pack and has no copy stays there, so that it can be read again if an operator brings the object back.
func (s *session) rewrite(ctx context.Context, id command.PackID) error {
	return s.writing.do(ctx, func() error {
		pack, err := s.State.Pack(id)
		if pack == nil || pack.RetiredAt != 0 {
			return err
		}
		if err := s.mayWrite(ctx); err != nil {
			return err
		}
		d, err := s.copyReadable(ctx, pack)
		if err != nil {
			return err
		}
		defer d.close()
		switch {
		case d.writer.Len() > 0:
			return s.publish(ctx, d, pack)
		case pack.StaleSince != 0:
			// No run could be copied, so the pack stays. But its tables and its search index can contain deleted runs.
			return s.deleteDerived(ctx, pack)
		}
		return nil
	})
}

// copyReadable returns a draft, a new pack that is not uploaded yet, with those runs of a pack that can be read. The caller
// closes it.
func (s *session) copyReadable(ctx context.Context, pack *fsm.Pack) (*draft, error) {
	runs, err := s.State.PackRuns(ctx, pack.ID)
	if err != nil {
		return nil, err
	}
	ctx = s.withPackIfSmall(ctx, pack) // a small pack is downloaded once for all its runs
	d, err := s.newDraft()
	for i := 0; err == nil && i < len(runs); {
		switch err = d.add(ctx, runs[i]); {
		case err == nil:
			i++
		case !errors.Is(err, event.ErrArchiveDamaged):
			d.close()
		default:
			// This run is damaged, and is left out. If a part of it is in the new pack already, that pack cannot be continued.
			// The copy then begins again, without this run.
			s.markDamaged(pack.ID)
			runs, err = slices.Delete(runs, i, i+1), nil
			if d.writer.Err() != nil {
				d.close()
				d, err = s.newDraft()
				i = 0
			}
		}
	}
	return d, err
}
