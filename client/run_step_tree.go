package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
)

// Steps returns the steps of a run as a tree, with their attempts, results and errors, and the error of the agent. With access
// control, permission to read is not enough: the credential needs the verb "write" for the run.
func (c *Client) Steps(ctx context.Context, id event.RunID, r Read) (tree event.StepTree, err error) {
	a, err := c.do(ctx, &call{method: http.MethodGet, path: runPath(id, "/steps"), query: r.query(), repeatable: true, finalCode: codeUpgradePending})
	if needsUpgrade(err) {
		err = ErrUpgradePending
	}
	if err == nil {
		err = decode(a, &tree)
	}
	if err != nil {
		return event.StepTree{}, fmt.Errorf("steps of run %s: %w", id, err)
	}
	return tree, nil
}
