package fsm

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A retry takes the turn of the failed run. Messages that were queued behind that run, and that no host has seen, are older than
// the retry but come after it: see [event.Await.Retry] and [inTurnOrder].

// retryRun creates the run that continues the failed run c.Parent. If that retry is the newest run of the thread already, the
// result is that run. So a failed run has at most one.
func retryRun(tx *transaction, position int, c *event.CreateRun) (event.Result, error) {
	failed, refusal, err := existingRun(tx, c.Parent)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case !failed.Failed() || failed.Thread != c.Thread:
		return refuse(&event.NotRetryable{Reason: event.RetryStatus}), nil
	}
	after, err := findSequel(tx.state, failed, tx.level)
	switch {
	case err != nil:
		return event.Result{}, err
	case after.movedOn:
		return refuse(&event.NotRetryable{Reason: event.RetryMovedOn}), nil
	case after.retry != nil:
		return event.Result{Run: after.retry.View()}, nil
	}
	if _, refusal, err := existingRun(tx, c.Run); err != nil || refusal == nil || refusal.Code() != event.CodeRunNotFound {
		return refuse(event.ErrRunExists), err
	}
	d := failed.Dispatch.OrZero()
	c.Agent, c.Limit, c.RetainMs, c.Metadata = d.Agent, d.Limit, failed.RetainMs, failed.Metadata
	if c.TakeoverMs = failed.TakeoverMs; stored.OrZero(c.TakeoverMs) == 0 {
		c.TakeoverMs = new(int64(event.DefaultReleaseWindowMs)) // the failed run had its host from the start
	}
	if !failed.Strict {
		c.Grammar = event.GrammarLenient
	}
	c.Enqueue = after.behind
	result, err := createNewRun(tx, position, c, failed)
	if result.Created && err == nil && after.waiting != nil && !after.waiting.Dispatch.Unheard() {
		r := writableRun(tx, after.waiting)
		r.ChangeDispatch(func(d *event.Dispatch) { d.Await = event.Await{Retry: true} })
		leaseChanged(tx, r, false)
	}
	return result, err
}

// sequel is what has happened in a thread after a failed run.
type sequel struct {
	retry   *stored.Run // of the failed run
	movedOn bool        // another turn has begun
	waiting *stored.Run // the oldest open run that no host has seen
	behind  bool        // the retry of an earlier turn is open
}

// findSequel looks at the runs whose turn comes after a failed run. Apply and readers use it, so that they agree.
func findSequel(s *state, failed *stored.Run, level event.Level) (after sequel, err error) {
	first := failed
	if level >= event.LevelEndings {
		if first, err = findFirst(s, failed); err != nil {
			return after, err
		}
	}
	t, err := s.findThread(failed.Thread)
	deleted := false
	busyUntil := first.EndedAt // a run that began before this time has waited for its turn
	for n := first.Ordinal + 1; n < t.Next && err == nil && !after.movedOn; n++ {
		var r, its *stored.Run
		if r, err = findAt(s, failed.Thread, n); r == nil || err != nil {
			deleted = deleted || n > failed.Ordinal
			continue
		}
		switch its, err = findFirst(s, r); {
		case err != nil, r.Dispatch.OrZero().Turn == event.TurnSkipped:
			continue
		case r.Retries(failed) && after.retry == nil:
			after.retry = r
		case level < event.LevelEndings:
			after.movedOn = true
		case its.Ordinal == first.Ordinal:
			after.movedOn = n > failed.Ordinal
		case its.Ordinal < first.Ordinal:
			after.behind = after.behind || !r.Ended()
		case !unseen(r) || r.First() == "" && r.StartedAt >= busyUntil && !r.Dispatch.Unheard():
			after.movedOn = true
		case !r.Ended() && after.waiting == nil:
			after.waiting = r
		}
		busyUntil = max(busyUntil, r.EndedAt)
	}
	after.movedOn = after.movedOn || deleted && after.retry == nil // a deleted retry can have finished steps
	return after, err
}

// unseen reports whether a run is a plain message that no host has got.
func unseen(r *stored.Run) bool {
	untouched := r.Tail == 1 && !r.Ended() || r.Tail == 2 && (r.Status == event.StatusLost || r.Status == event.StatusCancelled)
	return untouched && r.Epoch == 0 && r.Answers == 0 && r.Parent == r.RetryOf()
}

// findFirst returns the run with which a chain of retries began. If that run is deleted, it returns r.
func findFirst(s *state, r *stored.Run) (*stored.Run, error) {
	if r.First() == "" {
		return r, nil
	}
	first, err := s.find(r.First())
	if errors.Is(err, event.ErrRunDeleted) {
		return r, nil
	}
	return first, err
}

// findAt returns the run at a place of a thread, or nil if it is deleted.
func findAt(s *state, thread event.ThreadID, n event.Ordinal) (*stored.Run, error) {
	p, err := s.findPlace(stored.Place{Thread: stored.FingerprintOf(thread), Ordinal: n})
	if err != nil || p.Gone() {
		return nil, err
	}
	return s.findRun(p.SID)
}

// findNext returns the run after r in its thread, or nil. Skipped runs do not count. deleted says that it has passed the
// place of a deleted run.
func findNext(s *state, r *stored.Run) (_ *stored.Run, deleted bool, err error) {
	t, err := s.findThread(r.Thread)
	for n := r.Ordinal + 1; n < t.Next && err == nil; n++ {
		var next *stored.Run
		if next, err = findAt(s, r.Thread, n); next == nil {
			deleted = true
		} else if err == nil && next.Dispatch.OrZero().Turn != event.TurnSkipped {
			return next, deleted, nil
		}
	}
	return nil, deleted, err
}

// passedByRetry reports whether the oldest of a thread's open runs must wait for a retry that was created after it.
func passedByRetry(tx *transaction, open []*stored.OpenRun) bool {
	return tx.level >= event.LevelEndings && slices.ContainsFunc(open[1:], func(o *stored.OpenRun) bool { return o.Retry && !o.Queued() })
}

// takesBack reports whether a retry may repeat its answer to a question that the turn of a queued message has cancelled. It
// may as long as no host has seen that message.
func takesBack(tx *transaction, r *stored.Run, i *stored.Interrupt) (bool, error) {
	by, gone, err := existingRun(tx, i.Answerer)
	return gone == nil && err == nil && by.Thread == r.Thread && unseen(by), err
}
