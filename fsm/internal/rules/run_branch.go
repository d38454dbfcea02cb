package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A thread can hold independent jobs. Each is a branch that begins with a root: a run that is its own parent. These rules keep
// the jobs from deciding about each other's interrupts. Runs from before [command.LevelSafeDefaults] lack the mark Independent.

// inOtherJobs reports whether two runs of a thread belong to different jobs. It follows their branches back until they meet, or
// until the newer one begins. A root that is not independent is an edit, which replaces all jobs before it.
func inOtherJobs(tx *transaction, a, b *stored.Run) (_ bool, err error) {
	for a != nil && a.SID != b.SID && err == nil {
		if createdBefore(a.SID, b.SID) {
			a, b = b, a
		}
		if a.Parent == a.ID {
			return a.Independent, nil
		}
		a, err = previousOnBranch(tx, a)
	}
	return false, err
}

// previousOnBranch returns the older run that r follows, or nil if there is none or it is deleted.
func previousOnBranch(tx *transaction, r *stored.Run) (*stored.Run, error) {
	if r.Parent != "" {
		parent, _, err := existingRun(tx, r.Parent)
		if parent == nil || parent.Thread != r.Thread || !createdBefore(parent.SID, r.SID) {
			return nil, err
		}
		return parent, nil
	}
	t, err := tx.state.FindThread(r.Thread)
	if err != nil {
		return nil, err
	}
	for n := r.Ordinal; n > t.First; n-- {
		p, err := tx.state.FindPosition(stored.Position{Thread: stored.FingerprintOf(r.Thread), Ordinal: n - 1})
		if p.Gone() || err != nil {
			return nil, err
		}
		if before, err := tx.state.RunOf(p.SID); err != nil || !before.Dispatch.QueuedOrSkipped() {
			return before, err
		}
	}
	return nil, nil
}

// checkNewRoots refuses an approval without a parent that would follow a root which is newer than its interrupt i. The review of
// the approval checks its branch. But a root can be created after that review, and only its end would make the review outdated.
func checkNewRoots(tx *transaction, r *stored.Run, i *stored.Interrupt, open []*stored.OpenRun) (event.Refusal, error) {
	if tx.level < command.LevelSafeDefaults || r.Parent != "" {
		return nil, nil
	}
	for _, o := range slices.Backward(open) {
		if !createdBefore(i.RaisedBy, o.SID) || !createdBefore(o.SID, r.SID) {
			continue
		}
		switch other, err := tx.state.RunOf(o.SID); {
		case err != nil:
			return nil, err
		case other.Parent == other.ID:
			return &event.InterruptOutdated{InterruptID: i.ID, AskedBy: i.RaisingRun}, nil
		case other.Parent != "":
			return nil, nil
		}
	}
	return nil, nil
}
