package runs

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/projection"
)

// flagLostCalls applies [event.Event.FlagLostCalls] to the input of a new run. An app that keeps its own history sends the whole chat
// with each message. Its old messages lose nothing, because the conversation ignores a message that it has already.
func (api *API) flagLostCalls(ctx context.Context, cmd *command.CreateRun) error {
	flagged := *cmd.Started
	flagged.FlagLostCalls(nil)
	// Most inputs have no such message, and need no read. A new branch has no old messages.
	if flagged.Header.Flaw == cmd.Started.Header.Flaw || cmd.Parent == cmd.Run {
		cmd.Started = &flagged
		return nil
	}
	if err := api.State.Freshen(ctx); err != nil {
		return err
	}
	free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) ([]byte, error) { // builds no bytes, but limits concurrent computations
		thread, err := api.Reader.FoldThread(ctx, cmd.Thread, cmd.Parent, projection.KindTranscript)
		if err == nil {
			cmd.Started.FlagLostCalls(func(id string) bool { return projection.HasMessage(thread.Folds[0], id) })
		}
		return nil, err
	})
	switch {
	case errors.Is(err, event.ErrRunNotFound), errors.Is(err, event.ErrRunDeleted): // the parent
		cmd.Started = &flagged
	case err != nil:
		return err
	default:
		free()
	}
	return nil
}
