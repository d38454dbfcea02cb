package read

import (
	"errors"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// forgetRestMs is the shortest time between two passes. In this time, a flush writes what the first one has forgotten.
const forgetRestMs = 1000

// forgetSearch is the leader's search for tombstones that can be removed. A tombstone is what remains of a deleted run: its
// id, and its position in its thread. After the configured time, the leader proposes a verdict (a command that Apply checks
// again) to forget it.
//
// A pass of the search goes through all run ids (the stored "names") and all threads, in steps. Each call of overdueIDs is one
// step. After a pass, the search rests until the first remaining tombstone is due. So it needs no index, and also finds what
// earlier versions have left.
type forgetSearch struct {
	state *state.State

	mu      sync.Mutex
	store   *stored.Store
	afterMs int64 // the configured time (ForgetAfterMs) for which nextPassAt was computed
	// names and threads are the keys at which the pass continues. They are nil when their part is complete.
	names, threads []byte
	nextPassAt     event.Time // when the next pass must begin
}

// overdueIDs returns at most limit verdicts about ids, and as many about threads.
func (s *forgetSearch) overdueIDs(limit int) (due []command.Command, unreadable []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	meta, flushed, view := s.open()
	if view == nil {
		return nil, nil
	}
	defer view.Close()
	step := forgetStep{state: s.state, meta: &meta, tombstones: stored.NewTombstones(view.Txn), limit: limit, wake: s.nextPassAt}
	defer step.tombstones.Close()
	var errs [3]error
	begins := s.names == nil && s.threads == nil
	if begins {
		// The pass reads only Badger, so it can miss newer tombstones: those from now on or, if some entries are not flushed,
		// those since the last flush. The next pass must begin when the first of them can be due.
		unseenSince := meta.Now
		if !flushed {
			unseenSince, errs[0] = step.tombstones.Time()
		}
		step.wake = meta.ForgetsAt(unseenSince)
	}
	if begins || s.names != nil {
		s.names, errs[1] = step.names(s.names)
	}
	if begins || s.threads != nil {
		s.threads, errs[2] = step.threads(s.threads)
	}
	s.nextPassAt = max(step.wake, meta.Now+forgetRestMs)
	if err := errors.Join(errs[:]...); err != nil && !errors.Is(err, state.ErrClosed) {
		unreadable = append(unreadable, s.state.StopIfDamaged(err))
	}
	return step.due, unreadable
}

// open returns the state to search, with the present time in meta.Now. flushed says that Badger has all applied entries. The view
// is nil if there is nothing to do.
func (s *forgetSearch) open() (meta stored.Meta, flushed bool, view *stored.View) {
	s.state.Mu.RLock()
	defer s.state.Mu.RUnlock()
	// The machine is closed, or the cluster forgets nothing.
	if meta = s.state.Active.Meta; s.state.Store == nil || meta.ForgetsAt(0) == stored.Never {
		return meta, false, nil
	}
	// After a restore or a change of the setting, a new pass begins at once.
	if after := *meta.Retention.ForgetAfterMs; s.store != s.state.Store || s.afterMs != after {
		s.store, s.afterMs, s.names, s.threads, s.nextPassAt = s.state.Store, after, nil, nil, 0
	}
	// No pass is in progress, and the next one is not due.
	if meta.Now = s.state.ClocksNow().Now; s.names == nil && s.threads == nil && meta.Now < s.nextPassAt {
		return meta, false, nil
	}
	return meta, s.state.Flushed >= meta.Index, s.state.View()
}

// forgetStep is one step of a pass.
type forgetStep struct {
	state      *state.State
	meta       *stored.Meta
	tombstones *stored.Tombstones
	limit      int

	due  []command.Command
	wake event.Time // when the next pass must begin. The step lowers it, and it then becomes forgetSearch.nextPassAt
}

// propose adds a verdict. It also requests another pass, because the verdict can be lost, and because other ids can have
// waited for this one.
func (p *forgetStep) propose(c command.Command) { p.due, p.wake = append(p.due, c), p.meta.Now }

// names checks the ids of runs from a key on, and adds verdicts to p.due. It returns the key at which the next step continues.
// The step ends after maxChecked ids, or after p.limit tombstones that are due.
func (p *forgetStep) names(from []byte) (next []byte, err error) {
	seen, dueSeen := 0, 0
	return p.tombstones.EachName(from, func(id event.RunID, n stored.NameEntry) (bool, error) {
		if seen++; seen > maxChecked || dueSeen == p.limit {
			return false, nil
		}
		if !n.Deleted {
			return true, nil
		}
		if at := p.meta.ForgetsAt(n.DeletedAt); at > p.meta.Now {
			p.wake = min(p.wake, at)
			return true, nil
		}
		// The tombstone is due, but something may still need the id. So the next pass must begin within searchAgain (10 minutes).
		dueSeen++
		free, err := p.isFree(id)
		if p.wake = min(p.wake, p.meta.Now+event.Time(searchAgain.Milliseconds())); free {
			p.propose(command.ForgetRun{Run: id})
		}
		return true, err
	})
}

// isFree reports whether nothing needs the id of a deleted run any more. Apply repeats only one of these checks,
// [state.Forgettable]. The other reasons to keep an id come from runs and calls that existed before the deletion, so they
// cannot arise between this check and Apply.
func (p *forgetStep) isFree(id event.RunID) (free bool, err error) {
	// Another run still refers to the id: as its parent, or as the beginning of its own id, as a child does.
	if p.tombstones.HasDescendant(id) {
		return false, nil
	}
	err = p.state.Lookup(func() error {
		n, due, err := state.Forgettable(p.state, id, p.meta.Now)
		if !due {
			return err
		}
		// A host may still repeat the call that has created this child. Without the id, the child would run a second time.
		needed, err := state.MayBeCalledAgain(p.state, id, n.SID)
		free = !needed && err == nil
		return err
	})
	return free, err
}

// threads checks the positions of deleted runs in threads, from a key on, and adds verdicts to p.due. It returns the key at which
// the next step continues.
func (p *forgetStep) threads(from []byte) (next []byte, err error) {
	// Apply checks MaxForgottenPositions positions for one verdict, and usually keeps the last of them: see [stored.Meta.DuePositions].
	const perVerdict = command.MaxForgottenPositions - 1
	seen, verdictsLeft := 0, p.limit
	return p.tombstones.EachThread(from, func(thread stored.Fingerprint, head *stored.ThreadHead) (bool, error) {
		if seen++; seen > maxChecked || verdictsLeft == 0 {
			return false, nil
		}
		if head.Deleted() == 0 {
			return true, nil
		}
		// due is the number of positions at the thread's beginning that can be forgotten now, and at is when that number can
		// grow. One verdict covers perVerdict positions, so a thread can need several.
		due, at, err := p.meta.DuePositions(head, verdictsLeft*perVerdict, func(n event.Ordinal) (stored.Occupant, error) {
			return p.tombstones.Occupant(stored.Position{Thread: thread, Ordinal: n})
		})
		for p.wake = min(p.wake, at); due > 0 && err == nil; due, verdictsLeft = due-perVerdict, verdictsLeft-1 {
			p.propose(command.ForgetPositions{Thread: thread})
		}
		// at is not in the future if more positions are due than this step may cover. The step then stops, and the next one
		// continues with this thread.
		return at > p.meta.Now, err
	})
}
