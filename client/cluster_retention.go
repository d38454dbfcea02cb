package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

const retentionPath = "/v1/cluster/retention"

// Retention reads how long the cluster keeps ended runs.
func (c *operator) Retention(ctx context.Context) (event.Retention, error) {
	var r event.Retention
	if err := c.get(ctx, retentionPath, nil, &r); err != nil {
		return event.Retention{}, fmt.Errorf("retention: %w", err)
	}
	return r, nil
}

// SetRetention sets how long the cluster keeps ended runs. The zero value keeps all of them. Runs that exceed
// the new retention are soon deleted for ever. It is safe to send the same retention again.
func (c *operator) SetRetention(ctx context.Context, r event.Retention) error {
	r.Suspended = false // only a response has this field
	// The outer field hides that of event.Retention, so nil is sent as null instead of being left out.
	body, err := rawjson.Marshal(struct {
		event.Retention
		ForgetAfterMs *int64 `json:"forgetAfterMs"` // without null, the cluster would keep its value
	}{r, r.ForgetAfterMs})
	if err == nil {
		_, err = c.do(ctx, &call{method: http.MethodPut, path: retentionPath, body: body, repeatable: true})
	}
	if err != nil {
		return fmt.Errorf("set the retention: %w", err)
	}
	return nil
}

// Retain keeps a run for ms milliseconds after its end, whatever the cluster's retention says.
// [event.RetainForever] keeps it for ever. nil applies the cluster's retention again. Refusals:
// [event.ErrRunNotFound], [event.ErrRunDeleted].
func (c *Client) Retain(ctx context.Context, id event.RunID, ms *int64) (event.Run, error) {
	return c.patchRun(ctx, id, struct {
		RetainMs *int64 `json:"retainMs"`
	}{ms})
}
