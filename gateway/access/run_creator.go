package access

import (
	"context"

	"github.com/runlog/runlog/event"
)

// senderOf returns who sends a command that can create a run in a thread: the key, the ticket's subject, and whether they
// may write the thread. Apply needs this. It is nil without a credential, and while a member is too old to store it.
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
