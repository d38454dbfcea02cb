package steps

import (
	"context"

	"github.com/runlog/runlog/client"
)

// execute calls the agent with the description of the run that ctx belongs to. If the run comes from a claim whose response
// had no metadata, execute first reads that from the cluster, so that the agent always gets it.
func (agent Agent) execute(ctx context.Context) error {
	s, err := scopeOf(ctx)
	if err != nil {
		return err
	}
	x, run := s.execution, s.execution.handle.Run()
	if x.claimed != nil && x.claimed.Metadata == nil {
		err = x.writer.retry(func(ctx context.Context) error {
			stored, err := x.handle.Client().Run(ctx, run.RunID, client.View{Linearizable: true})
			run.Metadata = stored.Metadata
			return err
		})
	}
	if err != nil {
		return err
	}
	return agent(ctx, run)
}
