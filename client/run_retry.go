package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
)

// Retry continues a run that has failed or is lost. It creates the next run of the thread, for a host of the same agent.
// That host does not repeat the steps that have finished. A second call returns the same run, and Created is then false.
// The credential needs the verb create on the thread.
//
// Refusals: [event.ErrNotRetryable], [event.ErrRunNotFound], [event.ErrRunDeleted].
func (c *Client) Retry(ctx context.Context, id event.RunID) (CreatedRun, error) {
	return sendRetry(ctx, c, id, nil)
}

// ForceRetry is like [Client.Retry]. It also accepts a run whose earlier work may have been undone, as a refund undoes a charge:
// by a step that began after its failure, or by a deferred child. The steps that have finished keep their results all the same.
//
// It also skips later runs of the thread that have ended without a step, a child, a tool call or a reply: see
// [CreatedRun.PassedRunIDs].
func (c *Client) ForceRetry(ctx context.Context, id event.RunID) (CreatedRun, error) {
	return sendRetry(ctx, c, id, []byte(`{"force":true}`))
}

// RetryFrom is like [Client.Retry], but also repeats one top-level step and all that came after it. The parameter from is that
// step's [event.Step.Name], such as "model#2". Nothing is undone, and the steps keep their keys. So if a later step may have had
// an effect, the retry needs force. The credential also needs the verb write.
func (c *Client) RetryFrom(ctx context.Context, id event.RunID, from string, force bool) (CreatedRun, error) {
	body, err := json.Marshal(map[string]any{"from": from, "force": force})
	if err != nil {
		return CreatedRun{}, err
	}
	return sendRetry(ctx, c, id, body)
}

// RetryKept is like [Client.Retry], but also repeats the steps of [CreatedRun.KeptFailures].
//
// A plain retry keeps a step as failed if the log cannot tell whether it has failed beside other work, or whether the agent has
// handled the failure and gone on. So first check that no fallback has done the step's work instead. force is as in
// [Client.ForceRetry]. The credential also needs the verb write.
func (c *Client) RetryKept(ctx context.Context, id event.RunID, force bool) (CreatedRun, error) {
	body := fmt.Appendf(nil, `{"retryKept":true,"force":%t}`, force)
	return sendRetry(ctx, c, id, body)
}

func sendRetry(ctx context.Context, c *Client, id event.RunID, body []byte) (CreatedRun, error) {
	var run CreatedRun
	a, err := c.do(ctx, &call{method: http.MethodPost, path: runPath(id, "/retry"), body: body, repeatable: true})
	if err == nil {
		err = decode(a, &run)
	}
	if err != nil {
		return CreatedRun{}, fmt.Errorf("retry run %s: %w", id, err)
	}
	run.Token = Token(a.token)
	return run, nil
}
