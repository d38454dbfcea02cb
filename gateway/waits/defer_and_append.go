package waits

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
)

// Nobody waits for a deferred child, so a host knows the outcome of its step in advance. It sends the step's records with the call:
//
//	{"calls":[{"key":"k1","defer":{}}],"events":[start record, outcome]}
//
// The request is also a numbered append. One command creates the child and writes the records, and no read needs a quorum before it.

// deferResponse has the result of the append, unless a child was refused.
type deferResponse struct {
	Calls []event.Call `json:"calls"`
	*appendResult
}

type appendResult struct {
	FirstOffset     event.Offset `json:"firstOffset"`
	Tail            event.Offset `json:"tail"`
	Duplicate       bool         `json:"duplicate"`
	Forgotten       bool         `json:"forgotten,omitempty"`
	CancelRequested bool         `json:"cancelRequested,omitempty"`
}

// deferAndAppend creates deferred children. If all of them exist then, it appends the events to their caller.
func (api *API) deferAndAppend(c *gin.Context, writer host, o *request.Object, events []byte) error {
	ctx := c.Request.Context()
	records, err := api.parseRecords(c, writer, events)
	if err != nil {
		return err
	}
	// A node that has the host's lease also has all children of earlier hosts. Apply checks the rest.
	caller, err := api.heldRun(ctx, writer)
	if err != nil {
		if caller, err = api.freshHeldRun(ctx, writer); err != nil {
			return err
		}
	}
	calls, err := parseCalls(ctx, o, &caller)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(calls, func(c callRequest) bool { return c.refused == nil && !c.isDeferred() }) {
		return response.Invalid("body", "calls", "must all have defer if the request has events")
	}
	if err := api.createAllButLast(ctx, writer, calls); err != nil {
		return err
	}
	var body deferResponse
	if body.appendResult, err = api.createLast(c, &caller, calls, records); err != nil {
		return err
	}
	if body.Calls, err = api.states(ctx, calls); err != nil {
		return err
	}
	b, err := rawjson.Marshal(body)
	if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, b)
}

// parseRecords returns the append of a request. Other events than step records could end the caller, or need a review.
func (api *API) parseRecords(c *gin.Context, writer host, events []byte) (_ *event.Batch, err error) {
	b := &event.Batch{Run: writer.run, Epoch: &writer.epoch}
	if b.Producer, err = request.Producer(c.Request.Header); err != nil {
		return nil, err
	}
	if b.Producer == nil {
		return nil, response.Invalid("header", "Producer-Id", "is missing; a request with events needs a producer")
	}
	// After an unknown outcome, the proposal can outlive the buffer of the request.
	if b.Events, err = event.ParseBody(bytes.Clone(events)); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(b.Events, func(e event.Event) bool { return !event.IsStepRecord(e.Raw) }) {
		return nil, response.Invalid("body", "events", "must be an array of step records")
	}
	if err := request.CheckBatch(b.Events); err != nil {
		return nil, err
	}
	b.BodyHash = command.HashBody(b.Events)
	return b, request.CheckNewEvents(b.Events, 0)
}

// createAllButLast creates the children that come without records. They take the caller's retention from a fresh read.
func (api *API) createAllButLast(ctx context.Context, writer host, calls []callRequest) error {
	others := calls[:len(calls)-1]
	if len(others) == 0 {
		return nil
	}
	caller, err := api.freshHeldRun(ctx, writer)
	if err != nil {
		return err
	}
	for i := range others {
		others[i].child.RetainMs = caller.RetainMs
	}
	return api.create(ctx, &caller, others)
}

// createLast creates the last child together with the records. It returns nil if any child was refused.
func (api *API) createLast(c *gin.Context, caller *event.Run, calls []callRequest, records *event.Batch) (*appendResult, error) {
	ctx, last := c.Request.Context(), &calls[len(calls)-1]
	if slices.ContainsFunc(calls, func(c callRequest) bool { return c.refused != nil }) {
		return nil, api.create(ctx, caller, calls[len(calls)-1:])
	}
	exists, err := api.findDeferred(ctx, caller, last)
	if err != nil || last.refused != nil {
		return nil, err
	}
	last.child.Append = records
	var cmd command.Command = last.child
	if exists {
		cmd = &command.Append{Batch: *records}
	}
	res, err := api.Log.Submit(ctx, cmd)
	replica.SetToken(c, res.Index)
	switch {
	case err == nil:
		return (*appendResult)(&res.Appended), nil
	case exists || res.Refusal == nil || concernsWriter(err):
		return nil, err
	}
	last.refused = err
	return nil, nil
}

// concernsWriter reports whether a refusal is about the host's run or its producer, and not about what it has sent.
func concernsWriter(refusal error) bool {
	return slices.ContainsFunc([]error{
		event.ErrFenced, event.ErrRunEnded, event.ErrRunDeleted, event.ErrRunNotFound, event.ErrNotReady, event.ErrKeyConflict,
		event.ErrProducerFenced, event.ErrProducerConflict, event.ErrProducerGap, event.ErrTooManyProducers,
	}, func(target error) bool { return errors.Is(refusal, target) })
}
