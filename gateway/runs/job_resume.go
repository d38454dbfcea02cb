package runs

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
)

// An independent job is a new branch of a thread that is no edit of a chat: see [event.IndependentKey]. A run that resumes a
// job's interrupt needs the job's history, because hosts of all releases find the approved call there.

// returnToJob makes the job's newest run the parent of such a run, unless the run has a parent. The first approval names
// the job, or else the first decision.
func (api *API) returnToJob(ctx context.Context, cmd *event.CreateRun, started *event.Event) (moved bool, err error) {
	dialogue := started.Header.Dialogue
	if cmd.Parent != "" || dialogue == nil || len(dialogue.Answers) == 0 || access.Of(ctx).Thread(event.MayCreate, cmd.Thread) != nil {
		return false, nil
	}
	decisions := event.DecisionsOf(started.Raw)
	approval := slices.IndexFunc(dialogue.Answers, func(a event.Answer) bool { return decisions[a.InterruptID].Permits })
	if approval >= 0 { // a denial must not depend on a read
		if err := api.State.Freshen(ctx); err != nil {
			return false, err
		}
	}
	interrupted, err := api.Reader.Asker(ctx, cmd.Thread, dialogue.Answers[max(approval, 0)].InterruptID)
	if interrupted == nil || err != nil {
		return false, err
	}
	cmd.Parent, err = api.Reader.EndOfJob(ctx, cmd.Thread, interrupted.RunID)
	if cmd.Parent == cmd.Run { // a repeated request, whose run exists
		cmd.Parent = ""
	}
	return cmd.Parent != "", err
}
