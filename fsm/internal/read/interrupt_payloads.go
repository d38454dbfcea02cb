package read

import (
	"context"
	"errors"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// The state has only the id and the status of an interrupt. Its JSON and the payload of its decision are in events.
// This file reads them from there, and caches them.

// viewInterrupt fills v with an interrupt and its decision, which it reads from their events. If an event is only in the
// archive, its values reach v later: see [ThreadSnapshot.want].
//
// In i, Asked is the id of the interrupted run, AskedBy is its internal id ([stored.StreamID]), which is never reused, and
// AskedAt is the offset of the event with the interrupt. Answerer, Answered and AnswerAt are the same for the run that has
// resumed it.
func (t *ThreadSnapshot) viewInterrupt(ctx context.Context, i *stored.Interrupt, v *event.Interrupt) error {
	*v = event.Interrupt{InterruptID: i.ID, RunID: i.Asked, Status: i.Status}
	if err := readInterruptText(ctx, t, i, v); err != nil || i.Status == event.InterruptPending {
		return err
	}
	if v.ByRunID = i.Answerer; i.Answered == (stored.StreamID{}) {
		return nil // no run has a decision, because the cluster itself has cancelled the interrupt
	}
	return readDecision(ctx, t, i, v)
}

func readInterruptText(ctx context.Context, t *ThreadSnapshot, i *stored.Interrupt, v *event.Interrupt) error {
	show := func(text []byte) {
		v.Interrupt = text
		if i.Status == event.InterruptPending && event.TermsOf(text).Expired(t.timeOfDay) {
			v.Status = event.InterruptExpired
		}
	}
	// Losses changes when a run of the thread is deleted. So the cache does not serve the text of a deleted run.
	key := state.InterruptTextKey{Run: i.AskedBy, Offset: i.AskedAt, ID: i.ID, Losses: t.head.Losses()}
	if cached, ok := t.cache.InterruptTexts.Get(key); ok {
		show(cached.Raw)
		return memory.Keep(ctx, len(cached.Raw)) // the text counts toward the request's memory budget
	}
	return t.want(ctx, i.AskedBy, i.AskedAt, func(raw []byte) {
		show(element(raw, "outcome.interrupts", "id", i.ID))
		cacheText(t.cache, key, state.InterruptText{Raw: v.Interrupt})
	})
}

func readDecision(ctx context.Context, t *ThreadSnapshot, i *stored.Interrupt, v *event.Interrupt) error {
	key := state.InterruptTextKey{Run: i.Answered, Offset: i.AnswerAt, ID: i.ID, Losses: t.head.Losses()}
	if cached, ok := t.cache.InterruptTexts.Get(key); ok {
		v.Response, v.AnsweredBy = cached.Raw, cached.By
		return memory.Keep(ctx, len(cached.Raw))
	}
	switch resuming, err := t.runByID(i.Answerer); {
	// The decision was deleted with its run. In the third case, the run's id was forgotten, and a new run has it now.
	case errors.Is(err, event.ErrRunDeleted), errors.Is(err, event.ErrRunNotFound), err == nil && resuming.SID != i.Answered:
		return nil
	case err == nil:
		v.AnsweredBy = resuming.Author()
	default:
		return err
	}
	return t.want(ctx, i.Answered, i.AnswerAt, func(raw []byte) {
		if payload := gjson.GetBytes(element(raw, "input.resume", "interruptId", i.ID), "payload"); payload.Exists() {
			v.Response = []byte(payload.Raw)
		}
		cacheText(t.cache, key, state.InterruptText{Raw: v.Response, By: v.AnsweredBy})
	})
}

func cacheText(c *state.Cache, key state.InterruptTextKey, text state.InterruptText) {
	key.ID = strings.Clone(key.ID) // otherwise it can keep its event in memory
	c.InterruptTexts.Put(key, text, len(key.ID)+cap(text.Raw))
}

// element returns the element of the JSON array at the path list whose field has the value id.
func element(raw []byte, list, field, id string) []byte {
	for _, e := range gjson.GetBytes(raw, list).Array() {
		if e.Get(field).Str == id {
			return []byte(e.Raw)
		}
	}
	return nil
}
