package steps_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

type countdown struct{ From int }

const counter = steps.TypedAgent[countdown, []int]("counter")

func countDown(ctx context.Context, _ event.Run, in countdown) ([]int, error) {
	if in.From == 0 {
		return nil, nil
	}
	rest, err := counter.Call(ctx, "rest", countdown{in.From - 1}, steps.Child{})
	return append([]int{in.From}, rest...), err
}

func TestATypedAgent(t *testing.T) {
	onStage(t, func(s *stage) {
		ctx, stop := context.WithCancel(s.Context())
		host, ends := server{stop, make(chan error, 1)}, make(chan error, 10)
		go func() {
			host.served <- counter.Serve(ctx, s.client, steps.Host{OnEnd: func(_ event.Run, err error) { ends <- err }}, countDown)
		}()
		defer s.close(host)
		waits := client.NewRun{KeepWaiting: true}

		unfit := must(s.client.CreateRun(ctx, client.NewRun{Agent: "counter", Input: json.RawMessage(`{"From":"2"}`), KeepWaiting: true}))
		if _, err := counter.Result(ctx, s.client, unfit.RunID); !errors.As(err, new(*client.NotCompleted)) {
			s.Errorf("a run with another input: %v", err)
		}
		if err := <-ends; err == nil || !strings.Contains(err.Error(), "the input of counter") {
			s.Errorf("its host reports %v", err)
		}

		id := must(counter.CreateRun(ctx, s.client, countdown{2}, waits)).RunID
		if got := must(counter.Result(ctx, s.client, id)); len(got) != 2 || got[0] != 2 || got[1] != 1 {
			s.Errorf("the result is %v", got)
		}
		plan := must(counter.PutSchedule(ctx, s.client, "daily", countdown{3}, event.SchedulePlan{Cron: "@daily"}, new(true)))
		if plan.Agent != "counter" || string(plan.Input) != `{"From":3}` {
			s.Errorf("the schedule is %+v", plan)
		}

		for want, err := range map[string]error{
			`belongs to the agent "counter"`: second(steps.TypedAgent[countdown, int]("other").Result(ctx, s.client, id)),
			`name the agent "other"`:         second(counter.CreateRun(ctx, s.client, countdown{}, client.NewRun{Agent: "other"})),
			"must not have one":              counter.Defer(ctx, "later", countdown{}, steps.Child{Input: countdown{1}}),
			"must be a JSON object":          second(steps.TypedAgent[int, int]("number").CreateRun(ctx, s.client, 1, waits)),
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				s.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestUsageHasAllCounts(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			return second(steps.Do(ctx, "model", func(_ context.Context, step *steps.Step) (any, error) {
				step.Usage(steps.Usage{TotalTokens: 7, CacheWriteInputTokens: 3})
				return nil, nil
			}))
		})
		if got := string(s.state().Usage); got != `[{"cacheWriteInputTokens":3,"inputTokens":0,"outputTokens":0,"totalTokens":7}]` {
			s.Errorf("the usage is %s", got)
		}
	})
}

func TestATypedAgentWarnsOfADeletedFirstRun(t *testing.T) {
	onStage(t, func(s *stage) {
		turn := func(id event.RunID, input string) (warnings string) {
			var log strings.Builder
			must(s.client.CreateRun(s.Context(), client.NewRun{RunID: id, ThreadID: "counts", Agent: "counter", Input: json.RawMessage(input), KeepWaiting: true}))
			host := steps.Host{Idle: time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil))}
			if err := counter.Serve(s.Context(), s.client, host, func(ctx context.Context, _ event.Run, _ countdown) ([]int, error) {
				return nil, steps.Interrupt(ctx, steps.Question{ID: "ok"})
			}); err != nil {
				s.Fatal(err)
			}
			return log.String()
		}
		const decision = `{"resume":[{"interruptId":"ok","status":"resolved"}]}`
		if got := turn("first", `{"From":2}`) + turn("second", decision); got != "" {
			s.Errorf("with the first run, the host logs %q", got)
		}
		if err := s.client.DeleteRun(s.Context(), "first"); err != nil {
			s.Fatal(err)
		}
		if got := turn("third", decision); !strings.Contains(got, client.ErrNoFirstInput.Error()) {
			s.Errorf("without it, the host logs %q", got)
		}
	})
}
