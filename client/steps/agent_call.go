package steps

import (
	"context"

	"github.com/runlog/runlog/client"
)

// execute calls the agent with the description of the run that ctx belongs to. A claim can leave out the run's metadata.
// execute then reads it first, so that the agent always gets it.
func (agent Agent) execute(ctx context.Context) error {
	s, err := scopeOf(ctx)
	if err != nil {
		return err
	}
	x, run := s.execution, s.execution.handle.Run()
	if x.claimed != nil && x.claimed.Metadata == nil {
		err = x.writer.retry(func(ctx context.Context) error {
			stored, err := x.handle.Client().Run(ctx, run.RunID, client.View{Read: client.Read{Linearizable: true}})
			run.Metadata = stored.Metadata
			return err
		})
	}
	if err != nil {
		return err
	}
	return agent(ctx, run)
}
