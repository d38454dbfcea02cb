package steps_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// The same program starts the run, or continues it after a crash.
func ExampleRun() {
	ctx := context.Background()
	c, err := client.New(client.Config{Servers: []string{"http://127.0.0.1:4437"}})
	if err != nil {
		log.Fatal(err)
	}
	h, err := c.Start(ctx, client.NewRun{RunID: "order-17", Holder: "host-a", TakeoverMs: new(int64(60_000))})
	if errors.Is(err, event.ErrLeaseHeld) {
		h, err = c.Takeover(ctx, "order-17", client.Takeover{Holder: "host-a", Wait: time.Minute})
	}
	if err != nil {
		log.Fatal(err)
	}
	err = steps.Run(ctx, h, func(ctx context.Context) error {
		_, err := steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (any, error) {
			s.Text("It is " + time.Now().Format(time.Kitchen) + ".")
			return nil, nil
		})
		return err
	})
	fmt.Println(err)
}

// A stored failure is final for its step. To try again, the agent runs another step.
func ExampleDo_retry() {
	_ = func(ctx context.Context, model func(context.Context, *steps.Step) (string, error)) (string, error) {
		for try := 1; ; try++ {
			answer, err := steps.Do(ctx, "model", model) // model#1, model#2, …
			if _, failed := errors.AsType[*steps.Error](err); !failed || try == 3 {
				return answer, err
			}
		}
	}
}

// Each call has its own id, so tools can run at the same time.
func ExampleTool_parallel() {
	_ = func(ctx context.Context, callIDs []string, charge func(ctx context.Context, key string) (string, error)) ([]string, error) {
		results, errs := make([]string, len(callIDs)), make([]error, len(callIDs))
		var all sync.WaitGroup
		for i, id := range callIDs {
			all.Go(func() {
				results[i], errs[i] = steps.Tool(ctx, id, func(ctx context.Context, s *steps.Step) (string, error) {
					return charge(ctx, s.Key) // the same key in each attempt
				})
				if failed, ok := errors.AsType[*steps.Error](errs[i]); ok {
					results[i], errs[i] = failed.Text, nil // the model decides what to do about it
				}
			})
		}
		all.Wait()
		return results, errors.Join(errs...)
	}
}

// The first run ends with an interrupt, and the next run of the thread finds the decision.
func ExampleInterrupt() {
	_ = func(ctx context.Context) error {
		history, err := steps.History(ctx)
		if err != nil {
			return err
		}
		for _, asked := range history.Interrupts {
			if asked.InterruptID == "refund" && asked.Status == event.InterruptResolved {
				fmt.Printf("the user has answered %s\n", asked.Response)
				return nil
			}
		}
		return steps.Interrupt(ctx, steps.Question{ID: "refund", Message: "Refund 40 euros?", Expects: "approval"})
	}
}
