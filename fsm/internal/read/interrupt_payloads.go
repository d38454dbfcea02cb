package read

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// The state has only the id and the status of an interrupt. Its JSON and the payload of its decision are in events.
// This file reads them from there, and caches them.

// viewInterrupt fills v with an interrupt and its decision, which it reads from their events. If an event is only in the
// archive, its values reach v later: see [ThreadSnapshot.want].
//
// In i, RaisingRun is the id of the interrupted run, RaisedBy is its internal id ([stored.StreamID]), which is never reused, and
// RaisedAt is the offset of the event with the interrupt. ResumingRun, ResumedBy and ResumedAt are the same for the run that has
// resumed it.
func (t *ThreadSnapshot) viewInterrupt(ctx context.Context, i *stored.Interrupt, v *event.Interrupt) error {
	*v = event.Interrupt{InterruptID: i.ID, RunID: i.RaisingRun, Status: i.Status}
	if err := readInterruptText(ctx, t, i, v); err != nil {
		return err
	}
	if err := readEarlierDecisions(ctx, t, i, v); err != nil || i.Status == event.InterruptPending {
		return err
	}
	setResponse(v, nil)
	if v.ByRunID = i.ResumingRun; i.ResumedBy == (stored.StreamID{}) {
		return nil // no run has a decision, because the cluster itself has cancelled the interrupt
	}
	return readDecision(ctx, t, i, v)
}

func readInterruptText(ctx context.Context, t *ThreadSnapshot, i *stored.Interrupt, v *event.Interrupt) error {
	show := func(text []byte) {
		v.Interrupt = text
		if i.Status == event.InterruptPending && interrupts.TermsOf(text).Expired(t.timeOfDay) {
			v.Status = event.InterruptExpired
		}
	}
	// Losses changes when a run of the thread is deleted. So the cache does not serve the text of a deleted run.
	key := state.InterruptTextKey{Run: i.RaisedBy, Offset: i.RaisedAt, ID: i.ID, Losses: t.head.Losses()}
	if cached, ok := t.cache.InterruptTexts.Get(key); ok {
		show(cached.Raw)
		return memory.Keep(ctx, len(cached.Raw)) // the text counts toward the request's memory budget
	}
	return t.want(ctx, i.RaisedBy, i.RaisedAt, func(raw []byte) {
		texts := make(map[string]state.InterruptText)
		for id, interrupt := range elementsByID(raw, "outcome.interrupts", "id") { // in any order
			texts[id] = state.InterruptText{Raw: []byte(interrupt.Raw)}
		}
		show(texts[i.ID].Raw)
		cacheTexts(t.cache, key, texts)
	})
}

func readDecision(ctx context.Context, t *ThreadSnapshot, i *stored.Interrupt, v *event.Interrupt) error {
	key := state.InterruptTextKey{Run: i.ResumedBy, Offset: i.ResumedAt, ID: i.ID, Losses: t.head.Losses()}
	if cached, ok := t.cache.InterruptTexts.Get(key); ok {
		v.AnsweredBy = cached.By
		setResponse(v, cached.Raw)
		return memory.Keep(ctx, len(cached.Raw))
	}
	switch resuming, err := t.runByID(i.ResumingRun); {
	// The decision was deleted with its run. In the third case, the run's id was forgotten, and a new run has it now.
	case errors.Is(err, event.ErrRunDeleted), errors.Is(err, event.ErrRunNotFound), err == nil && resuming.SID != i.ResumedBy:
		return nil
	case err == nil:
		v.AnsweredBy = resuming.Author()
	default:
		return err
	}
	return t.want(ctx, i.ResumedBy, i.ResumedAt, func(raw []byte) {
		texts := make(map[string]state.InterruptText)
		for id, decision := range elementsByID(raw, "input.resume", "interruptId") { // in any order
			text := state.InterruptText{By: v.AnsweredBy}
			if payload := decision.Get("payload"); payload.Exists() {
				text.Raw = []byte(payload.Raw)
			}
			texts[id] = text
		}
		setResponse(v, texts[i.ID].Raw)
		cacheTexts(t.cache, key, texts)
	})
}

func setResponse(v *event.Interrupt, payload []byte) {
	v.Response, v.Verdict = payload, verdictOf(v.Status == event.InterruptCancelled, payload)
}

func verdictOf(cancels bool, payload []byte) event.Verdict {
	if cancels {
		return event.VerdictCancelled
	}
	return projection.VerdictOf(payload)
}

// cacheTexts caches all texts of the event that key names, by their ids. Otherwise each of a hundred interrupts would read a large
// event again.
func cacheTexts(c *state.Cache, key state.InterruptTextKey, texts map[string]state.InterruptText) {
	for id, text := range texts { // in any order
		key.ID = strings.Clone(id) // otherwise it can keep its event in memory
		c.InterruptTexts.Put(key, text, len(key.ID)+cap(text.Raw))
	}
}

// elementsByID returns the elements of the JSON array at the path list, by the value of a field. Of equal values, the first counts.
func elementsByID(raw []byte, list, field string) map[string]gjson.Result {
	byID := make(map[string]gjson.Result)
	for _, e := range slices.Backward(gjson.GetBytes(raw, list).Array()) {
		byID[e.Get(field).Str] = e
	}
	return byID
}
