package steps_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// state returns the field state of the run's input.
func state(ctx context.Context) (int, error) {
	history, err := steps.History(ctx)
	var input struct{ State int }
	if err == nil {
		err = json.Unmarshal(history.Input, &input)
	}
	return input.State, err
}

func childWith(state int) steps.Child { return steps.Child{Input: map[string]int{"state": state}} }

func TestManyCallsOnASmallHost(t *testing.T) {
	tier.Long(t)
	const children = 60
	onStage(t, func(s *stage) {
		var requests, working atomic.Int64
		s.handle("/calls", func(r *http.Request, send sender) (*http.Response, error) { requests.Add(1); return send(r) })
		s.create("r", client.NewRun{})
		v := s.serve(steps.Host{Concurrency: 4}, func(ctx context.Context, run event.Run) error {
			if run.CallerRunID != "" {
				if n := working.Add(1); n > 4 {
					s.Errorf("%d children work at once", n)
				}
				defer working.Add(-1)
				n, err := state(ctx)
				time.Sleep(10 * time.Millisecond)
				return errors.Join(err, steps.Return(ctx, n*n))
			}
			var calls sync.WaitGroup
			var sum atomic.Int64
			for n := range children {
				calls.Go(func() {
					square, _ := steps.Call[int64](ctx, fmt.Sprint("square-", n), childWith(n)) // say returns the same error
					sum.Add(square)
				})
			}
			calls.Wait()
			return say(ctx, fmt.Sprint(sum.Load()))
		})
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		s.wantTranscript("user: r", "assistant: 70210")
		listed := 0
		for _, err := range s.client.Runs(s.Context(), event.RunQuery{Caller: "r"}) {
			listed += must(1, err)
		}
		if listed != children || requests.Load() >= children {
			s.Errorf("%d children after %d requests", listed, requests.Load())
		}
	})
}

// Each run keeps its host, because it calls inside a step. All runs need the same slot of the host and of a limit.
func TestNestedCallsShareOneSlot(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		limit := &event.Limit{Key: "k", Max: 1}
		s.create("r", client.NewRun{Limit: limit})
		var working atomic.Int64
		work := func() {
			if working.Add(1) > 1 {
				s.Error("two runs work at once")
			}
			time.Sleep(100 * time.Millisecond)
			working.Add(-1)
		}
		v := s.serve(steps.Host{Concurrency: 1}, func(ctx context.Context, _ event.Run) error {
			depth, err := state(ctx)
			if work(); err != nil || depth == 3 {
				return errors.Join(err, steps.Return(ctx, "leaf"))
			}
			text, err := steps.Do(ctx, "outer", func(ctx context.Context, _ *steps.Step) (string, error) {
				child := childWith(depth + 1)
				child.Limit = limit
				defer work()
				return steps.Call[string](ctx, "child", child)
			})
			return errors.Join(err, say(ctx, text), steps.Return(ctx, "("+text+")"))
		})
		s.create("other", client.NewRun{Limit: limit})
		s.wantStatus("r", event.StatusCompleted)
		s.wantStatus("other", event.StatusCompleted)
		s.close(v)
		if s.wantTranscript("user: r", "assistant: ((leaf))"); s.state().Epoch != 1 {
			s.Errorf("the run has the epoch %d", s.state().Epoch)
		}
	})
}

func TestResultsOfCalls(t *testing.T) {
	tier.Large(t)
	onStage(t, func(s *stage) {
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			n, err := state(ctx)
			return errors.Join(err, []func() error{
				func() error { return nil },
				func() error { return steps.Return(ctx, json.Number("12345678901234567890")) },
				func() error { return errors.Join(steps.Return(ctx, 1), errors.New("secret")) },
				func() error { return steps.Return(ctx, strings.Repeat("x", event.MaxEventBytes)) },
			}[n]())
		})
		var got []string
		s.host(nil, func(ctx context.Context) error {
			for _, child := range []steps.Child{
				childWith(0), childWith(1), childWith(2), childWith(3),
				{Limit: &event.Limit{Key: "k"}}, {Input: map[string]string{"state": strings.Repeat("x", event.MaxEventBytes)}},
			} {
				value, err := steps.Call[json.RawMessage](ctx, "child", child)
				if failed, ok := errors.AsType[*steps.Error](err); ok {
					value = []byte(strings.Split(failed.Text, ":")[0])
				}
				got = append(got, string(value))
			}
			return nil
		})
		s.close(v)
		s.wantLines(got, "null", "12345678901234567890", "the child has failed", "the child has failed", "the child was not created", "too_large")
	})
}

func TestLargeResultReachesCallerAndReaders(t *testing.T) {
	tier.Large(t)
	report := strings.Repeat("x", 1_500_000)
	onStage(t, func(s *stage) {
		v := s.serve(steps.Host{Result: true}, func(ctx context.Context, _ event.Run) error { return steps.Return(ctx, report) })
		s.host(nil, func(ctx context.Context) error {
			s.wantLines([]string{must(steps.Call[string](ctx, "child", steps.Child{}))}, report)
			return nil
		})
		s.close(v)
	})
}
