package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
)

// StepRecords reads all step records of a run, oldest first. The Raw of each one is the whole RAW event. The
// credential needs the verb write.
//
// Until all nodes support step records, it returns [ErrUpgradePending] at once. A host must not append a step
// record before a call has succeeded, because an old node shows step records to every reader.
func (c *Client) StepRecords(ctx context.Context, id event.RunID, r Read) ([]event.Record, error) {
	records, _, err := c.stepRecords(ctx, id, r, false)
	return records, err
}

// StepRecordsWithEarlier is like [Client.StepRecords]. It also returns the steps that the run continues from earlier
// runs, because a question has opened again. The credential needs the verb write for those runs, too. Call it after the
// run's RUN_STARTED is written, because the steps depend on its answers.
//
// earlier is nil if the node is too old to know such steps. The next call then begins with another node. Otherwise
// earlier is not nil, and usually empty.
func (c *Client) StepRecordsWithEarlier(ctx context.Context, id event.RunID, r Read) (records []event.Record, earlier []event.EarlierStep, err error) {
	records, earlier, err = c.stepRecords(ctx, id, r, true)
	if err == nil && earlier == nil {
		c.current.Store((c.current.Load() + 1) % uint32(len(c.all)))
	}
	return records, earlier, err
}

func (c *Client) stepRecords(ctx context.Context, id event.RunID, r Read, withEarlier bool) (all []event.Record, earlier []event.EarlierStep, _ error) {
	for from := event.Offset(0); ; {
		query := r.query()
		if withEarlier && from == 0 {
			query.Set("earlier", "true")
		}
		query.Set("from", from.String())
		a, err := c.do(ctx, &call{method: http.MethodGet, path: runPath(id, "/records"), query: query, repeatable: true, finalCode: codeUpgradePending})
		if needsUpgrade(err) {
			err = ErrUpgradePending
		}
		var page struct {
			Records []struct {
				Offset event.Offset    `json:"offset"`
				Epoch  event.Epoch     `json:"epoch"`
				Time   event.Time      `json:"time"`
				Event  json.RawMessage `json:"event"`
			} `json:"records"`
			Next    event.Offset        `json:"next"`
			Tail    event.Offset        `json:"tail"`
			Earlier []event.EarlierStep `json:"earlier"`
		}
		if err == nil {
			err = decode(a, &page)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("step records of run %s: %w", id, err)
		}
		if from == 0 {
			earlier = page.Earlier
		}
		for _, e := range page.Records {
			all = append(all, event.Record{Offset: e.Offset, Epoch: e.Epoch, Time: e.Time, Raw: e.Event})
		}
		if from = page.Next; from >= page.Tail {
			return all, earlier, nil
		}
	}
}
