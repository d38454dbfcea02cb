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

// viewInterrupt reads the question and the answer from their events.
func (t *ThreadMoment) viewInterrupt(ctx context.Context, i *stored.Interrupt, v *event.Interrupt) error {
	*v = event.Interrupt{InterruptID: i.ID, RunID: i.Asked, Status: i.Status}
	if err := viewQuestion(ctx, t, i, v); err != nil || i.Status == event.InterruptPending {
		return err
	}
	if v.ByRunID = i.Answerer; i.Answered == (stored.StreamID{}) {
		return nil // the cluster has cancelled it
	}
	return viewAnswer(ctx, t, i, v)
}

func viewQuestion(ctx context.Context, t *ThreadMoment, i *stored.Interrupt, v *event.Interrupt) error {
	show := func(question []byte) {
		v.Interrupt = question
		if i.Status == event.InterruptPending && event.TermsOf(question).Expired(t.timeOfDay) {
			v.Status = event.InterruptExpired
		}
	}
	place := state.InterruptPlace{Run: i.AskedBy, Offset: i.AskedAt, ID: i.ID, Losses: t.head.Losses()}
	if kept, ok := t.cache.InterruptTexts.Get(place); ok {
		show(kept.Raw)
		return memory.Keep(ctx, len(kept.Raw))
	}
	return t.want(ctx, i.AskedBy, i.AskedAt, func(raw []byte) {
		show(element(raw, "outcome.interrupts", "id", i.ID))
		keepText(t.cache, place, state.InterruptText{Raw: v.Interrupt})
	})
}

func viewAnswer(ctx context.Context, t *ThreadMoment, i *stored.Interrupt, v *event.Interrupt) error {
	place := state.InterruptPlace{Run: i.Answered, Offset: i.AnswerAt, ID: i.ID, Losses: t.head.Losses()}
	if kept, ok := t.cache.InterruptTexts.Get(place); ok {
		v.Response, v.AnsweredBy = kept.Raw, kept.By
		return memory.Keep(ctx, len(kept.Raw))
	}
	switch answerer, err := t.named(i.Answerer); {
	case errors.Is(err, event.ErrRunDeleted), errors.Is(err, event.ErrRunNotFound), err == nil && answerer.SID != i.Answered:
		return nil // the answer was deleted with its run, whose id can be forgotten
	case err == nil:
		v.AnsweredBy = answerer.Author()
	default:
		return err
	}
	return t.want(ctx, i.Answered, i.AnswerAt, func(raw []byte) {
		if payload := gjson.GetBytes(element(raw, "input.resume", "interruptId", i.ID), "payload"); payload.Exists() {
			v.Response = []byte(payload.Raw)
		}
		keepText(t.cache, place, state.InterruptText{Raw: v.Response, By: v.AnsweredBy})
	})
}

func keepText(c *state.Cache, place state.InterruptPlace, text state.InterruptText) {
	place.ID = strings.Clone(place.ID) // otherwise it can keep its event in memory
	c.InterruptTexts.Put(place, text, len(place.ID)+cap(text.Raw))
}

// element returns the element of a list in which the member field has the value id.
func element(raw []byte, list, field, id string) []byte {
	for _, e := range gjson.GetBytes(raw, list).Array() {
		if e.Get(field).Str == id {
			return []byte(e.Raw)
		}
	}
	return nil
}
