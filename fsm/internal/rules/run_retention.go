package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// setRetention changes how long ended runs are kept. It purges no runs itself. The leader proposes a command for each
// run to purge.
func setRetention(tx *transaction, c *event.SetRetention) event.Result {
	mt := &tx.changes.Meta
	if c.ForgetAfterMs != nil {
		if mt.Retention.ForgetAfterMs == nil {
			mt.Forgetting.Since = tx.now
		}
		tx.effect(uint64(*c.ForgetAfterMs), uint64(mt.Forgetting.Since))
	}
	mt.Retention.Retention = event.Retention{MaxAgeMs: own(c.MaxAgeMs), MaxRuns: own(c.MaxRuns), ForgetAfterMs: own(c.ForgetAfterMs)}
	var e stored.Encoder
	mt.Retention.Encode(&e)
	tx.effects.Write(e.B)
	return event.Result{}
}

// suspendRetention stops purging in a cluster that was created from a backup. Otherwise restored runs could be purged
// at once.
func suspendRetention(tx *transaction) {
	if rt := &tx.changes.Meta.Retention; rt.Used() {
		rt.Suspended = true
		tx.effects.WriteString("suspended")
	}
}

// purgeRun deletes a run whose retention time is over. It checks this itself. The leader's verdict only names the run.
func purgeRun(tx *transaction, c *event.PurgeRun) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return refuse(event.ErrStaleVerdict), err
	}
	over, err := tx.state.Outlived(r, tx.now, c.Newer, tx.state.InterruptsOf)
	if err != nil {
		return event.Result{}, err
	}
	if !over {
		return refuse(event.ErrStaleVerdict), nil
	}
	return dropEvidence(tx, r, true)
}

// dropEvidence is [dropRun] for a single run of a thread. It cancels the pending questions that need the run, because another
// answer could repeat an effect. If a run is at work on such an answer, it refuses.
func dropEvidence(tx *transaction, r *stored.Run, purged bool) (event.Result, error) {
	if tx.level < event.LevelEndings {
		return event.Result{}, dropRun(tx, r, purged)
	}
	questions, atWork, err := state.QuestionsThatNeed(tx.state, r)
	if err != nil {
		return event.Result{}, err
	}
	if atWork != "" {
		return refuse(&event.RunActive{ActiveRunID: atWork}), nil
	}
	if len(questions) > 0 {
		if err := cancelUnprovable(tx, r.Thread, questions); err != nil {
			return event.Result{}, err
		}
	}
	return event.Result{}, dropRun(tx, r, purged)
}

// cancelUnprovable cancels questions of a thread. No run has given these answers, so no run can give them back.
func cancelUnprovable(tx *transaction, thread event.ThreadID, questions []*stored.Interrupt) error {
	t, err := writableThread(tx, thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, thread)
	if err != nil {
		return err
	}
	for _, q := range questions {
		i := *q
		i.Status, i.Answerer = event.InterruptCancelled, ""
		setInterrupt(tx, t, thread, all, i)
		asker, err := tx.state.RunOf(i.AskedBy)
		if err == nil && asker.Asks() { // its caller must not wait for an answer that cannot come
			err = closeQuestions(tx, asker, event.StopCaller)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// own returns a copy of an optional number.
func own[T any](p *T) *T {
	if p == nil {
		return nil
	}
	v := *p
	return &v
}
