package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
)

// ErrNoFirstInput means that the cluster does not give the input of the first run in a chain of resumes and retries.
var ErrNoFirstInput = errors.New("the run that began this work is deleted, or this credential may not read it")

// FirstInput returns the RunAgentInput of the run with which a run's chain of resumes and retries began, or [ErrNoFirstInput].
// It is {} if that run had none.
func (c *Client) FirstInput(ctx context.Context, id event.RunID) (json.RawMessage, error) {
	var got struct{ Input *json.RawMessage }
	a, err := c.do(ctx, &call{method: http.MethodGet, path: runPath(id, "/first-input"), repeatable: true})
	if err == nil {
		err = decode(a, &got)
	}
	p, isProblem := errors.AsType[*Problem](err)
	// The two reasons of ErrNoFirstInput: the credential may not read the run, or it is deleted.
	if isProblem && p.Code == "forbidden" || err == nil && got.Input == nil {
		err = ErrNoFirstInput
	}
	if err != nil {
		return nil, fmt.Errorf("first input of run %s: %w", id, err)
	}
	return *got.Input, nil
}
