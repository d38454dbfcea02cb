package client

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
)

// Steps returns the steps of a run as a tree, with their attempts, results and errors, and the error of the agent. With access
// control, permission to read is not enough: the credential needs the verb "write" for the run.
func (c *Client) Steps(ctx context.Context, id event.RunID, r Read) (tree event.StepTree, err error) {
	if err := c.get(ctx, runPath(id, "/steps"), r.query(), &tree); err != nil {
		return event.StepTree{}, fmt.Errorf("steps of run %s: %w", id, err)
	}
	return tree, nil
}
