package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event"
)

// A step record is a RAW event with the start or the outcome of a step. This file reads the records that a host needs to
// continue a run.

// StepRecords reads all step records of a run, oldest first. The Raw of each one is the whole RAW event. The
// credential needs the permission write.
func (c *Client) StepRecords(ctx context.Context, id event.RunID, r Read) ([]event.Record, error) {
	history, err := c.stepRecords(ctx, id, r)
	return history.Records, err
}

// PastSteps is all that a host must know of the steps before its own.
type PastSteps struct {
	Records []event.Record // of the run itself
	// Earlier has the steps of earlier runs that have resumed the same interrupt as this run, and have not succeeded.
	Earlier []event.EarlierStep
	// Retried has the records of the failed runs that this run continues. It is empty unless the run is a retry.
	Retried event.RetriedSteps
}

// PastSteps is like [Client.StepRecords]. It also returns the steps that the run continues from earlier runs, because it
// is a retry or an interrupt has opened again. The credential needs the permission write for those runs, too. Call it after the
// run's RUN_STARTED is written, because the decisions in that event say which interrupts the run resumes.
func (c *Client) PastSteps(ctx context.Context, id event.RunID, r Read) (PastSteps, error) {
	return c.stepRecords(ctx, id, r, "earlier", "retried")
}

// stepRecords reads all pages of a run's records. flags are the query parameters that ask for the steps of other runs.
// These steps come with the first page, so only its request has the flags.
func (c *Client) stepRecords(ctx context.Context, id event.RunID, r Read, flags ...string) (history PastSteps, _ error) {
	for from := event.Offset(0); ; {
		query := r.query()
		for _, flag := range flags {
			if from == 0 {
				query.Set(flag, "true")
			}
		}
		query.Set("from", from.String())
		query.Set("limit", "10000")
		var page struct {
			Records []struct {
				Offset event.Offset    `json:"offset"`
				Epoch  event.Epoch     `json:"epoch"`
				Time   event.Time      `json:"time"`
				Event  json.RawMessage `json:"event"`
			} `json:"records"`
			Next               event.Offset        `json:"next"`
			Tail               event.Offset        `json:"tail"`
			Earlier            []event.EarlierStep `json:"earlier"`
			event.RetriedSteps                     // its fields are at the top level of the page
		}
		if err := c.get(ctx, runPath(id, "/records"), query, &page); err != nil {
			return PastSteps{}, fmt.Errorf("step records of run %s: %w", id, err)
		}
		if from == 0 {
			history.Earlier, history.Retried = page.Earlier, page.RetriedSteps
		}
		for _, e := range page.Records {
			history.Records = append(history.Records, event.Record{Offset: e.Offset, Epoch: e.Epoch, Time: e.Time, Raw: e.Event})
		}
		if from = page.Next; from >= page.Tail {
			return history, nil
		}
	}
}
