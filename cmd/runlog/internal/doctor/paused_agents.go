package doctor

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/client"
)

// checkPauses warns of pauses, because a cluster that was left in one looks healthy and does no work.
func checkPauses(ctx context.Context, r *Report, cl *client.Client) {
	list, err := cl.Agents(ctx)
	if err != nil {
		r.add(Warning, "agents", "runlog agents", "not checked: %v", err)
		return
	}
	if list.Paused {
		r.add(Warning, "agents", "runlog agents resume --all", "all agents are paused, and so are webhooks and schedules")
	}
	for _, a := range list.Agents {
		if a.Paused {
			r.add(Warning, "agents", fmt.Sprintf("runlog agents resume %q", a.Agent), "the agent %q is paused", a.Agent)
		}
	}
}
