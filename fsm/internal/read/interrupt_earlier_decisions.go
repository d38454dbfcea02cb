package read

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// Run A ends with an interrupt. B brings an approval, and fails. The stored interrupt is then pending again, and has forgotten B.
// But the head of B says that it had decisions, and its RUN_STARTED has them. This file finds such earlier decisions.

// EarlierDecisions returns the earlier decisions on a thread's interrupt, if that is pending or expired.
func EarlierDecisions(ctx context.Context, s *state.State, thread event.ThreadID, id string) (earlier []event.EarlierDecision, isPending bool, err error) {
	var downloads wantedEvents
	defer downloads.release()
	t, err := NewThreadSnapshot(s, thread)
	if err != nil {
		return nil, false, err
	}
	t.wanted = &downloads
	var v event.Interrupt
	i, err := t.Interrupt(id)
	if isPending = err == nil && i != nil && i.Status == event.InterruptPending; isPending {
		err = readEarlierDecisions(ctx, t, i, &v)
	}
	t.Close() // a download must not hold a view of Badger
	if err == nil {
		err = downloads.finish(ctx)
	}
	return v.EarlierDecisions, isPending, err
}

// readEarlierDecisions sets the earlier decisions in v. Those of archived runs reach v later: see [ThreadSnapshot.want].
func readEarlierDecisions(ctx context.Context, t *ThreadSnapshot, i *stored.Interrupt, v *event.Interrupt) error {
	reopenings, err := reopeningsAfter(ctx, t, i.RaisedBy)
	if err != nil {
		return err
	}
	runs := runsSince(reopenings.Runs, i)
	if len(runs) == 0 {
		return nil
	}
	interrupted, err := t.run(i.RaisedBy)
	if interrupted == nil || err != nil {
		return err
	}
	var found []event.Ordinal // of the runs in v.EarlierDecisions
	for _, r := range runs {
		err := readDecisionOn(ctx, t, r, i.ID, func(d interrupts.Decision) {
			// A run that was created before the interrupted run's end can have decided on a former interrupt with the same id.
			if isForFormer := i.FormerlyRaisedBy != (stored.StreamID{}) && r.StartedAt < interrupted.EndedAt; isForFormer || !d.Fits(i.RaisingRun) {
				return
			}
			at, _ := slices.BinarySearch(found, r.Ordinal)
			found, v.EarlierDecisions = slices.Insert(found, at, r.Ordinal), slices.Insert(v.EarlierDecisions, at, earlierDecision(r, d))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// runsSince returns those of some sorted runs that came after the interrupt, and before the run with its present decision.
func runsSince(runs []*stored.Run, i *stored.Interrupt) []*stored.Run {
	compare := func(r *stored.Run, sid stored.StreamID) int { return slices.Compare(r.SID[:], sid[:]) }
	first, _ := slices.BinarySearchFunc(runs, i.RaisedBy, compare)
	if runs = runs[first:]; i.ResumedBy == (stored.StreamID{}) {
		return runs
	}
	end, _ := slices.BinarySearchFunc(runs, i.ResumedBy, compare)
	return runs[:end]
}

func earlierDecision(r *stored.Run, d interrupts.Decision) event.EarlierDecision {
	// The cluster has ended a run that never had a lease, and has no event between its first and its last one.
	isUntouched := r.Epoch == 0 && r.Tail == 2 && r.Status != event.StatusFailed
	// A program without a lease can work on a run that it has created for itself, and has written nothing yet.
	hasWaitedForHost := r.Dispatch != nil || r.TakeoverMs != nil
	return event.EarlierDecision{
		RunID: r.ID, RunStatus: r.Status, DecidedAt: r.StartedAt, AnsweredBy: r.Author(),
		Verdict: verdictOf(d.Cancels, d.Payload), Response: d.Payload, Begun: !isUntouched || !hasWaitedForHost,
	}
}

// readDecisionOn passes a run's decision on an interrupt to use, now or when the archive has sent it. If the run has none, it does
// not call use. Each open interrupt asks each later run that has failed, so a run's decisions are parsed only once.
func readDecisionOn(ctx context.Context, t *ThreadSnapshot, r *stored.Run, id string, use func(interrupts.Decision)) error {
	pick := func(decisions map[string]interrupts.Decision) {
		if d, decides := decisions[id]; decides {
			use(d)
		}
	}
	key := state.InterruptTextKey{Run: r.SID, Losses: t.head.Losses()}
	if decisions, ok := t.cache.Decisions.Get(key); ok {
		pick(decisions)
		return memory.Keep(ctx, len(decisions[id].Payload))
	}
	return t.want(ctx, r.SID, 0, func(started []byte) {
		const decisionBytes = 256                            // about, without its texts
		resume := slices.Clone(interrupts.ResumeOf(started)) // otherwise the payloads keep their event in memory
		decisions := interrupts.DecisionsIn(resume)
		t.cache.Decisions.Put(key, decisions, cap(resume)+decisionBytes*len(decisions))
		pick(decisions)
	})
}

// reopeningsAfter returns the reopenings of a thread's runs, at least from the interrupted run on. It reads only the heads that the cache
// does not cover. An open interrupt is usually in one of the newest runs, so its cost does not grow with the thread.
func reopeningsAfter(ctx context.Context, t *ThreadSnapshot, interrupted stored.StreamID) (*state.Reopenings, error) {
	if t.reopened != nil && reachesBack(t, t.reopened, interrupted) {
		return t.reopened, nil
	}
	// Another reader can have seen a later moment, at which runs have ended that this snapshot has as open.
	ended := t.head.Next
	if len(t.open) > 0 {
		firstOpen, err := t.run(t.open[0].SID)
		if err != nil {
			return nil, err
		}
		ended = firstOpen.Ordinal
	}
	known, ok := t.cache.Reopenings.Get(t.id)
	if !ok || known.Losses != t.head.Losses() || known.Next > ended {
		known = state.Reopenings{Losses: t.head.Losses(), First: ended, Next: ended}
	}
	known, err := extendReopenings(ctx, t, known, ended)
	if err == nil {
		known, err = extendReopeningsBack(ctx, t, known, interrupted)
	}
	if err != nil {
		return nil, err
	}
	const headBytes = 1 << 10 // about
	t.cache.Reopenings.Put(t.id, known, headBytes*len(known.Runs))
	if known, err = extendReopenings(ctx, t, known, t.head.Next); err == nil {
		t.reopened = &known
	}
	return t.reopened, err
}

// extendReopenings adds the positions before end.
func extendReopenings(ctx context.Context, t *ThreadSnapshot, known state.Reopenings, end event.Ordinal) (state.Reopenings, error) {
	known.Runs = slices.Clip(known.Runs) // the cache shares them
	for ; known.Next < end && ctx.Err() == nil; known.Next++ {
		r, err := t.at(known.Next)
		if err != nil {
			return known, err
		}
		if r != nil && state.ReopensInterrupts(r) {
			known.Runs = append(known.Runs, r)
		}
	}
	return known, ctx.Err()
}

// extendReopeningsBack adds earlier positions, until the range has the interrupted run.
func extendReopeningsBack(ctx context.Context, t *ThreadSnapshot, known state.Reopenings, interrupted stored.StreamID) (state.Reopenings, error) {
	var earlier []*stored.Run
	for !reachesBack(t, &known, interrupted) && ctx.Err() == nil {
		known.First--
		r, err := t.at(known.First)
		if err != nil {
			return known, err
		}
		if r == nil {
			continue
		}
		if known.Oldest = r.SID; state.ReopensInterrupts(r) {
			earlier = append(earlier, r)
		}
	}
	if len(earlier) > 0 {
		slices.Reverse(earlier)
		known.Runs = append(earlier, known.Runs...)
	}
	return known, ctx.Err()
}

// reachesBack reports whether no run after the interrupted one comes before the range of some reopenings.
func reachesBack(t *ThreadSnapshot, known *state.Reopenings, interrupted stored.StreamID) bool {
	return known.First <= t.head.First || known.Oldest != (stored.StreamID{}) && !comesBefore(interrupted, known.Oldest, true)
}
