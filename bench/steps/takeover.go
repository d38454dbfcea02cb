package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
)

// finishedSteps is the length of the run that is taken over. Half of them are model calls with text, and half are tools.
const finishedSteps = 1000

// measureTakeovers returns, for several hosts in a row, the time from having the lease to the beginning of new work.
func measureTakeovers(ctx context.Context, binary string) (times []time.Duration, err error) {
	dir, err := os.MkdirTemp("", "runlog-steps-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	c, err := startRunlog(binary, dir, nil)
	if err != nil {
		return nil, err
	}
	defer c.stop()
	for range 1 + 5 {
		h, err := c.start(ctx, "long")
		if err != nil {
			return nil, err
		}
		took, err := timeToLastStep(ctx, h)
		if err != nil {
			return nil, err
		}
		times = append(times, took)
	}
	return times[1:], nil // the first host has done the steps
}

// timeToLastStep runs the agent until its last step has begun, and releases the run there.
func timeToLastStep(ctx context.Context, h *client.Handle) (took time.Duration, err error) {
	acquired := time.Now()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = steps.Run(ctx, h, func(ctx context.Context) error {
		for i := range finishedSteps / 2 {
			callID, err := steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (string, error) {
				id := fmt.Sprint("call-", i)
				s.Text(payload)
				s.ToolCall(id, "read", nil)
				return id, nil
			})
			if err != nil {
				return err
			}
			if _, err := steps.Tool(ctx, callID, answer); err != nil {
				return err
			}
		}
		_, err := steps.Do(ctx, "last", func(ctx context.Context, s *steps.Step) (any, error) {
			s.Text(payload) // for the next host to withdraw
			took = time.Since(acquired)
			time.Sleep(100 * time.Millisecond)
			stop()
			return nil, ctx.Err()
		})
		return err
	})
	if took > 0 && errors.Is(err, client.ErrReleased) {
		return took, nil
	}
	return 0, fmt.Errorf("the host did not release the run in its last step: %w", err)
}
