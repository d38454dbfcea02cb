package steps

import (
	"context"

	"github.com/runlog/runlog/client"
)

// answer calls the agent for the run of ctx. It reads the metadata, unless the host has got it with the run.
func (agent Agent) answer(ctx context.Context) error {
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
