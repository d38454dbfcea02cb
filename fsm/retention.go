package fsm

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// retentionJudge decides which ended runs are kept. The leader uses it to find runs to purge, and Apply uses it to
// check them. The caller must hold the state's lock.
type retentionJudge struct{ state *state }

// retained returns the number of ended runs to which the cluster's retention applies: those without their own retention
// time.
func (j *retentionJudge) retained() uint64 {
	mt := &j.state.active.Meta
	return mt.Runs - uint64(len(j.state.openRuns.BySID)) - mt.Retention.Own
}

// outlived reports whether a run's retention time is over at the time now. newer is the number of runs without their
// own retention time that ended later.
//
// If a run has its own retention time, only this counts. Otherwise a run is purged because of its age or because of the
// number of runs. A run with an unanswered question is not purged because of the number, but it is purged because of
// its age. Whatever its time is, a run stays while a retry, a question or a caller needs it.
func (j *retentionJudge) outlived(r *stored.Run, now event.Time, newer uint64, interrupts interruptReader) (bool, error) {
	mt := &j.state.active.Meta
	rt, n := &mt.Retention, needs{j.state, interrupts, now - event.Time(mt.AheadMs)}
	old, surplus := false, false
	switch {
	case !r.Ended(), rt.Suspended, j.state.openRuns.MayContinue(r):
	case r.RetainMs != nil:
		old = *r.RetainMs >= 0 && r.EndedAt+event.Time(*r.RetainMs) <= now
	default:
		old = rt.MaxAgeMs != nil && r.EndedAt+event.Time(*rt.MaxAgeMs) <= now
		surplus = rt.MaxRuns != nil && newer >= uint64(*rt.MaxRuns) && j.retained() > uint64(*rt.MaxRuns)
	}
	if !old && !surplus {
		return false, nil
	}
	stays := n.stays
	if j.state.roster.Load().Level < event.LevelEndings {
		stays = n.stayedBeforeEndings
	}
	needed, err := stays(r, old)
	return !needed, err
}

// interruptReader is interruptsOf of [threadLookup], or a function that returns what a [purge] has already read.
type interruptReader func(*stored.ThreadHead, event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error)

// asks reports whether the run has a pending question.
func (l *threadLookup) asks(r *stored.Run, interrupts interruptReader) (bool, error) {
	if r.Status != event.StatusWaiting {
		return false, nil
	}
	t, err := l.findThread(r.Thread)
	if err != nil {
		return false, err
	}
	all, err := interrupts(&t, r.Thread)
	for _, i := range all {
		if i.AskedBy == r.SID && i.Status == event.InterruptPending {
			return true, nil
		}
	}
	return false, err
}
