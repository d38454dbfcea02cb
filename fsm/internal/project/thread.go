package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// The projections of a whole thread, and how all runs of a thread are opened at one moment.

// FoldThread computes projections of a thread. It processes the thread's runs in order of creation, including the
// current events of open runs. With head, it processes only the chain of parents that ends there, beginning with the
// root. The chain stops at a parent that is deleted, unknown or in another thread, and the result names this parent.
// All data is from one moment. A thread without runs gives empty folds. If head is not a run of the thread, the error
// is [event.ErrRunNotFound] or [event.ErrRunDeleted].
//
// The cost depends on the events since the thread's last checkpoint and on the projection's size, not on the size of
// the thread. The caller owns the folds.
func (rd *ProjectionReader) FoldThread(ctx context.Context, thread event.ThreadID, head event.RunID, kinds ...projection.Kind) (projection.ThreadFold, error) {
	for tries := 0; ; tries++ {
		out, err := rd.foldThreadOnce(ctx, thread, head, kinds)
		if err == nil || !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return out, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ProjectionReader) foldThreadOnce(ctx context.Context, thread event.ThreadID, head event.RunID, kinds []projection.Kind) (out projection.ThreadFold, err error) {
	runs, err := rd.readThread(ctx, thread)
	if err != nil {
		return out, err
	}
	defer closeAll(runs)
	if head != "" {
		// false: follow only the parents that the runs name themselves.
		if runs, out.Missing = parentChainTo(runs, head); len(runs) == 0 {
			return projection.ThreadFold{}, headError(rd.state, head)
		}
	}
	runs = runsInHistory(runs, head)
	for _, kind := range kinds {
		fold := projection.New(kind)
		if len(runs) > 0 {
			if fold, err = rd.foldRuns(ctx, runs, kind, runs[len(runs)-1].Run.Tail); err != nil {
				return out, err
			}
		}
		out.Folds = append(out.Folds, fold)
	}
	out.Runs = threadRuns(runs)
	return out, nil
}

// headError returns the error for a head that is not in the thread. A run that exists in another thread counts as not found.
func headError(st *state.State, head event.RunID) error {
	if s, lookupErr := st.ReadRun(head); lookupErr == nil {
		s.Close()
	} else if errors.Is(lookupErr, event.ErrRunDeleted) {
		return lookupErr
	}
	return event.ErrRunNotFound
}

// readThread opens all runs of a thread at one moment, in order of creation. The caller closes them.
func (rd *ProjectionReader) readThread(ctx context.Context, thread event.ThreadID) (runs []*state.RunRead, err error) {
	s := rd.state
	var cache *state.Cache // a restore replaces it
	var flushed uint64
	var isCached bool
	err = s.Locked(func() error {
		var heads state.ThreadRuns
		cache, flushed = s.Cache, s.Flushed
		if heads, isCached = cache.ThreadRuns.Get(thread); isCached {
			runs = s.OpenThread(thread, heads)
		}
		return nil
	})
	if err != nil || isCached {
		return runs, err
	}
	// The runs are listed without the state's lock. Then, under the lock, the list is corrected with the changes that are only
	// in memory (the overlays), and the runs are opened. That gives one moment only if no flush has ended in between.
	var heads state.ThreadRuns
	err = read.EachRun(ctx, s, event.RunQuery{ThreadID: thread, Ascending: true}, func(r *stored.Run) bool {
		if r.Thread == thread {
			heads = append(heads, r)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	err = s.Locked(func() error {
		if s.Flushed != flushed || s.Cache != cache {
			return state.ErrThreadChanged // a change since the listing may have left the overlays, so the caller tries again
		}
		cache.ThreadRuns.Put(thread, heads, heads.Size())
		runs = s.OpenThread(thread, heads)
		return nil
	})
	return runs, err
}

// threadBefore opens the runs of s's thread that were created before s. The caller closes them.
func (rd *ProjectionReader) threadBefore(ctx context.Context, s *state.RunRead) ([]*state.RunRead, error) {
	runs, err := rd.readThread(ctx, s.Run.Thread)
	if err != nil {
		return nil, err
	}
	n := 0
	// Internal ids (SIDs) sort in order of creation.
	for n < len(runs) && slices.Compare(runs[n].Run.SID[:], s.Run.SID[:]) < 0 {
		n++
	}
	closeAll(runs[n:])
	return runs[:n:n], nil
}

// runsInHistory returns the runs whose messages belong to a history.
// The run with the id alwaysKept stays in any case. The caller must still close all runs.
func runsInHistory(runs []*state.RunRead, alwaysKept event.RunID) []*state.RunRead {
	return slices.DeleteFunc(slices.Clone(runs), func(s *state.RunRead) bool {
		return s.Run.Dispatch.QueuedOrSkipped() && s.Run.ID != alwaysKept
	})
}

func closeAll(runs []*state.RunRead) {
	for _, s := range runs {
		s.Close()
	}
}
