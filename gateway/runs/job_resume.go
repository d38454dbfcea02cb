package runs

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
)

// returnToJob lets a new run without a parent follow the independent job whose interrupt it decides. It then has that job's
// history, in which hosts of all releases find the approved call. The first approval names the job, or else the first decision.
func (api *API) returnToJob(ctx context.Context, cmd *event.CreateRun, started *event.Event) (moved bool, err error) {
	said := started.Header.Dialogue
	if cmd.Parent != "" || said == nil || len(said.Answers) == 0 || access.Of(ctx).Thread(event.MayCreate, cmd.Thread) != nil {
		return false, nil
	}
	decisions := event.DecisionsOf(started.Raw)
	approval := slices.IndexFunc(said.Answers, func(a event.Answer) bool { return decisions[a.InterruptID].Permits })
	if approval >= 0 { // a denial must not depend on a read
		if err := api.State.Freshen(ctx); err != nil {
			return false, err
		}
	}
	asker, err := api.Reader.Asker(ctx, cmd.Thread, said.Answers[max(approval, 0)].InterruptID)
	if asker == nil || err != nil {
		return false, err
	}
	cmd.Parent, err = api.Reader.EndOfJob(ctx, cmd.Thread, asker.RunID)
	if cmd.Parent == cmd.Run { // a repeated request, whose run exists
		cmd.Parent = ""
	}
	return cmd.Parent != "", err
}
