package runs

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/gateway/access"
)

// A thread can have several independent jobs. Each is a branch that began with newBranch, and that is no edit of a chat: see
// [interrupts.IndependentKey]. A run that resumes a job's interrupt must be on that job's branch, because hosts of all releases
// look for the approved tool call in the history of their run.

// returnToJob checks whether a new run resumes an interrupt of such a job. If so, it sets cmd.Parent to the job's newest run, and
// returns true. The run's input can have several decisions. The interrupt of the first approval identifies the job, or else that
// of the first decision.
func (api *API) returnToJob(ctx context.Context, cmd *command.CreateRun, started *event.Event) (moved bool, err error) {
	dialogue := started.Header.Dialogue
	// Nothing is to do if the request names a parent, or has no decisions. A caller that may not create runs in the
	// thread is rejected later.
	if cmd.Parent != "" || dialogue == nil || len(dialogue.Decisions) == 0 || access.Of(ctx).Thread(event.MayCreate, cmd.Thread) != nil {
		return false, nil
	}
	decisions := interrupts.DecisionsOf(started.Raw)
	approval := slices.IndexFunc(dialogue.Decisions, func(a event.DecisionRef) bool { return decisions[a.InterruptID].Permits })
	// An approval must find its interrupt, so this node first catches up with the leader. That can fail. A request without an
	// approval runs no approved tool, and goes on with what this node knows.
	if approval >= 0 {
		if err := api.State.Freshen(ctx); err != nil {
			return false, err
		}
	}
	// InterruptedRun returns the run that has raised the interrupt. approval is -1 if there is none, which selects the first decision.
	interrupted, err := api.Reader.InterruptedRun(ctx, cmd.Thread, dialogue.Decisions[max(approval, 0)].InterruptID)
	if interrupted == nil || err != nil {
		return false, err
	}
	cmd.Parent, err = api.Reader.EndOfJob(ctx, cmd.Thread, interrupted.RunID)
	if cmd.Parent == cmd.Run { // a repeated request, whose run exists
		cmd.Parent = ""
	}
	return cmd.Parent != "", err
}
