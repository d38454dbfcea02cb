package access

import (
	"context"

	"github.com/runlog/runlog/event"
)

// senderOf describes who sends a command that can create a run in a thread: the key, the ticket's subject, and whether
// this credential may write the thread. The command carries this, because Apply does not see the request. The result is
// nil without a credential, and while a member of the cluster has a version that cannot store it.
func senderOf(ctx context.Context, c *Caller, thread event.ThreadID) (*event.Sender, error) {
	node := c.checker.node.Load()
	if c.Key == "" || node == nil || node.HasLevel == nil {
		return nil, nil
	}
	if has, err := node.HasLevel(ctx, event.LevelRetries); !has {
		return nil, err
	}
	return &event.Sender{Creator: event.Creator{Key: c.Key, Sub: c.Subject}, Writes: c.Thread(event.MayWrite, thread) == nil}, nil
}
