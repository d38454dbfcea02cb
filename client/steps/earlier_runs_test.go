package steps_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func TestApprovedToolDoesNotRunInASecondRun(t *testing.T) {
	const (
		id        = "pay/1"
		approval  = `{"resume":[{"interruptId":"ok","status":"resolved","payload":true}]}`
		lost      = `{"status":"interrupted","reason":"host_lost"}`
		cancelled = `{"status":"interrupted","reason":"cancelled"}`
	)
	for _, c := range []struct {
		ending         event.Status
		result, cutOff string
	}{
		{event.StatusCancelled, cancelled, "[]"},
		{event.StatusLost, lost, "[" + id + "]"},
		{event.StatusFailed, "paid", "[]"},
	} {
		t.Run(fmt.Sprint(c.ending), func(t *testing.T) {
			onStage(t, func(s *stage) {
				start := func(run event.RunID, input string) *client.Handle {
					s.run = run
					return must(s.client.Start(s.Context(), client.NewRun{RunID: run, ThreadID: "t", Holder: "h", Input: []byte(input), TakeoverMs: new(int64(60_000))}))
				}
				_ = steps.Run(s.Context(), start("asks", "{}"), func(ctx context.Context) error {
					call(ctx, id)
					return steps.Interrupt(ctx, steps.Question{ID: "ok", ToolCallID: id})
				})
				h := start("pays", approval)
				_ = steps.Run(s.Context(), h, func(ctx context.Context) error {
					_, _ = steps.Tool(ctx, id, func(ctx context.Context, _ *steps.Step) (string, error) {
						switch c.ending {
						case event.StatusFailed:
							return "paid", nil
						case event.StatusCancelled:
							must(s.client.Cancel(ctx, s.run, "", time.Minute))
						default:
							_ = h.Release(ctx, new(int64(0)))
						}
						<-ctx.Done()
						return "", ctx.Err()
					})
					return errors.New("the model failed")
				})
				time.Sleep(5 * time.Second)
				if status := s.state().Status; status != c.ending {
					s.Fatalf("the run is %s", status)
				}

				agent := func(ctx context.Context) {
					if got := fmt.Sprint(must(steps.History(ctx)).CutOff); got != c.cutOff {
						s.Errorf("CutOff is %s", got)
					}
					got, err := steps.Tool(ctx, id, returning("paid again", nil))
					if c.ending == event.StatusFailed && got != "paid" || c.ending != event.StatusFailed && !errors.Is(err, steps.ErrInterrupted) {
						s.Errorf("the tool returned %q, %v", got, err)
					}
				}
				_ = steps.Run(s.Context(), start("again", approval), func(ctx context.Context) error { agent(ctx); return s.replace(ctx) })
				s.host(nil, func(ctx context.Context) error { agent(ctx); return nil })
				s.wantLines(lines(must(s.client.Branch(s.Context(), s.run, fresh)).Messages), "assistant:  → f({})", "tool: "+c.result)
			})
		})
	}
}
