package fsm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// LocalCopies drops this node's copies of archived runs. A pack is an object in the archive with many ended runs. After its
// runs were archived, a node still keeps their events for the time keep-local. Each node decides for itself when it drops
// them, by its own clock and its own check of the pack. It can be called from any goroutine.
type LocalCopies struct {
	machine *Machine

	dropping    sync.Mutex                   // held while copies are dropped
	damaged     map[command.PackID]time.Time // packs whose check has failed, and when
	resumeAfter Pack                         // the next call of DropLocalCopies begins after this pack
}

const (
	// recheckAfter is how long a node waits before it reads a damaged pack again.
	recheckAfter = time.Minute
	// maxUnreadablePacks is the number of unreadable packs after which a call ends. It limits the work while the bucket is down.
	maxUnreadablePacks = 8
)

// DropLocalCopies drops what this node stores of the runs in each pack whose last run ended at least keep-local before now: their
// segments of events, the ids that the events have used, and the checkpoints of their projections. First it reads the whole pack
// and checks it. It keeps the copies of damaged packs, and returns these packs. It does nothing while the archive is off.
//
// A pack that cannot be read now does not hold up the others. The error is then that of the first such pack. After several
// of them, the call ends, and the next call begins behind them.
func (c *LocalCopies) DropLocalCopies(ctx context.Context, now time.Time) (damaged []command.PackID, err error) {
	c.dropping.Lock()
	defer c.dropping.Unlock()
	maps.DeleteFunc(c.damaged, func(_ command.PackID, at time.Time) bool { return now.Sub(at) >= recheckAfter })
	var readErrors []error
	last := c.resumeAfter
	c.resumeAfter = Pack{}
	// skipped says that this call has begun behind some packs, because the previous call gave up at unreadable ones.
	for skipped := last != (Pack{}); len(readErrors) < maxUnreadablePacks; {
		next, err := c.nextDue(ctx, &last, now)
		switch {
		// The call has reached the end without an error, but has not seen the packs at the beginning. Without an error, the
		// caller would not call again for them. So start over from the first pack.
		case next == nil && err == nil && skipped && len(readErrors) == 0:
			last, skipped, damaged = Pack{}, false, nil
			continue
		case next == nil:
			return damaged, cmp.Or(err, cmp.Or(readErrors...))
		}
		last = *next
		switch err := c.dropPack(ctx, next, now); {
		case errors.Is(err, event.ErrArchiveDamaged):
			damaged = append(damaged, next.ID)
		case errors.Is(err, event.ErrArchiveUnavailable):
			readErrors = append(readErrors, err)
		case err != nil:
			return damaged, err
		}
	}
	c.resumeAfter = last
	return damaged, readErrors[0]
}

// nextDue returns the first pack after last whose copies are due, or nil. It reads the setting each time, so that a
// change takes effect at once. A negative KeepLocalMs means that copies stay for ever.
func (c *LocalCopies) nextDue(ctx context.Context, last *Pack, now time.Time) (*Pack, error) {
	a := c.machine.Archive()
	if !a.Enabled || a.KeepLocalMs < 0 || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	var due []Pack
	err := c.machine.viewFlushed(ctx, func(v *stored.View) (err error) {
		due, err = stored.PacksWithCopies(v.Txn, last, event.Time(now.UnixMilli()-a.KeepLocalMs), 1)
		return err
	})
	if len(due) == 0 || err != nil {
		return nil, err
	}
	return &due[0], nil
}

// NextDrop returns the first time after now at which [LocalCopies.DropLocalCopies] has more work. It is zero if there is
// none until the setting changes or a pack is added.
func (c *LocalCopies) NextDrop(ctx context.Context, now time.Time) (time.Time, error) {
	a := c.machine.Archive()
	if !a.Enabled || a.KeepLocalMs < 0 {
		return time.Time{}, nil
	}
	var next []Pack
	err := c.machine.viewFlushed(ctx, func(v *stored.View) (err error) {
		// Packs are sorted by LastEnd, the end of their last run. notDue stands for the first position that is not due at now.
		notDue := Pack{LastEnd: event.Time(max(0, now.UnixMilli()-a.KeepLocalMs+1))}
		next, err = stored.PacksWithCopies(v.Txn, &notDue, math.MaxInt64, 1)
		return err
	})
	if len(next) == 0 || err != nil {
		return time.Time{}, err
	}
	return time.UnixMilli(int64(next[0].LastEnd) + a.KeepLocalMs), nil
}

// dropPack checks a pack, if this node has copies of its runs, and drops them.
func (c *LocalCopies) dropPack(ctx context.Context, due *Pack, now time.Time) error {
	var st *stored.Store
	var runs []stored.StreamID
	hasCopies := false
	err := c.machine.viewFlushed(ctx, func(v *stored.View) error {
		st = v.Store
		return stored.PackMembers(v.Txn, due.ID, func(sid stored.StreamID, _ *stored.Pointer) (err error) {
			if runs = append(runs, sid); !hasCopies {
				hasCopies, err = stored.HasCopy(v.Txn, sid)
			}
			return err
		})
	})
	if err == nil && hasCopies {
		err = c.check(ctx, due.ID, now)
	}
	slices.SortFunc(runs, func(a, b stored.StreamID) int { return bytes.Compare(a[:], b[:]) })
	for err == nil && len(runs) > 0 {
		runs, err = c.dropSome(ctx, st, due.ID, runs)
	}
	if err != nil {
		return err
	}
	// The last step removes the key that lists the pack among those with local copies. Tasks.Await lets the flusher do that. The
	// view is renewed, because Badger keeps removed data while an older view is open.
	return c.machine.state.Tasks.Await(ctx, st, func() error {
		defer c.machine.metrics.dropped.Inc()
		defer c.machine.state.RenewView()
		return st.Remove([][]byte{stored.CopiesKey(due.LastEnd, due.ID)})
	})
}

// check reads a pack from the archive and compares it with the state.
func (c *LocalCopies) check(ctx context.Context, id command.PackID, now time.Time) error {
	if _, failed := c.damaged[id]; failed {
		return event.ErrArchiveDamaged
	}
	pack, err := c.machine.Pack(id)
	if pack == nil {
		return err // it was forgotten a moment ago, so no run points to it
	}
	content, err := c.machine.state.Packs.OpenPack(ctx, id)
	if err == nil {
		err = errors.Join(CheckPack(*pack, content), content.Close())
	}
	if err == nil {
		return nil
	}
	if err = state.SourceError(ctx, err); errors.Is(err, event.ErrArchiveDamaged) {
		c.damaged[id] = now
	}
	return err
}

// dropSome lets the flusher drop the copies of the first few runs, and returns the runs that are left.
func (c *LocalCopies) dropSome(ctx context.Context, st *stored.Store, pack command.PackID, runs []stored.StreamID) ([]stored.StreamID, error) {
	var done int
	err := c.machine.state.Tasks.Await(ctx, st, func() (err error) {
		done, err = c.machine.flusher.maintenance.DropCopies(pack, runs)
		c.machine.state.ForgetRecent(runs[:done])
		return err
	})
	if err != nil {
		return nil, err
	}
	return runs[done:], nil
}
