package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A LangGraph chat stores its whole state in run A, and only the changes in B and C. So B and C name A as the oldest run that they
// need: see neededRun in the rules. They are its "dependents". Retention keeps A and B until the time of C is over, too.

// neededByDependent reports whether r lies between a dependent that must stay usable and the oldest run that this one needs. It
// reads the runs from the thread's newest dependent backwards, at most maxScannedRuns.
func (n retentionCheck) neededByDependent(r *stored.Run) (bool, error) {
	t, err := n.state.FindThread(r.Thread)
	if err != nil || t.Dependent == 0 {
		return false, err
	}
	// A run that has just begun builds on the newest dependent, but has not yet said so.
	isContinued := len(n.state.OpenRuns.InThread(r.Thread)) > 0
	for back := event.Ordinal(0); back < maxScannedRuns && r.Ordinal+back <= t.Dependent; back++ {
		p, err := n.state.FindPosition(stored.Position{Thread: stored.FingerprintOf(r.Thread), Ordinal: t.Dependent - back})
		if err != nil {
			return false, err
		}
		if p.Gone() {
			continue
		}
		dependent, err := n.state.RunOf(p.SID)
		if err != nil {
			return false, err
		}
		if dependent.Needs < uint64(dependent.Ordinal-r.Ordinal) {
			continue
		}
		// Only the leader can tell that a dependent exceeds the number of runs. It then purges that one first.
		isUsable := dependent.SID != r.SID && !(dependent.Ended() && isOld(&n.state.Active.Meta.Retention.Retention, dependent, n.now))
		if isUsable || back == 0 && isContinued {
			return true, nil
		}
	}
	return false, nil
}

// IsOverdue reports whether the retention would purge an ended run if nothing needed it. For the number of runs, it counts only
// the later ones of the run's thread. The caller must hold the state's lock.
func (s *State) IsOverdue(r *stored.Run) (bool, error) {
	policy := &s.Active.Meta.Retention.Retention
	switch {
	case !r.Ended() || policy.Suspended:
		return false, nil
	case isOld(policy, r, s.ClocksNow().Now):
		return true, nil
	case policy.MaxRuns == nil || r.RetainMs != nil:
		return false, nil
	}
	t, err := s.FindThread(r.Thread)
	return err == nil && uint64(t.Next-r.Ordinal) > uint64(*policy.MaxRuns), err
}
