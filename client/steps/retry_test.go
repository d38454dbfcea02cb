package steps_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

type rateLimit time.Duration

func (rateLimit) Error() string               { return "rate limit" }
func (r rateLimit) RetryAfter() time.Duration { return time.Duration(r) }

func TestRetryOfATool(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		var began []time.Time
		keys := map[string]bool{}
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			call(ctx, "c")
			_, err := steps.Tool(ctx, "c", steps.WithRetry(steps.Retry{Attempts: 4}, func(_ context.Context, step *steps.Step) (any, error) {
				began, keys[step.Key] = append(began, time.Now()), true
				step.Text("trying")
				if step.Attempt == 3 {
					return nil, fmt.Errorf("wrapped: %w", rateLimit(8*time.Second))
				}
				return nil, fmt.Errorf("error %d", step.Attempt)
			}), steps.NoRepeat)
			if failure, failed := errors.AsType[*steps.Error](err); failed && strings.Contains(failure.Error(), "error 4") {
				return nil
			}
			return err
		})
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		s.wantTranscript("user: r", "assistant:  → f({})", "tool: The tool failed.")
		if len(keys) != 1 || len(began) != 4 || s.state().Epoch != 2 {
			s.Fatalf("%d attempts with %d keys in %d epochs", len(began), len(keys), s.state().Epoch)
		}
		for i, least := range []time.Duration{time.Second, 2 * time.Second, 8 * time.Second} {
			if delay := began[i+1].Sub(began[i]); delay < least || delay > least*7/4 {
				s.Errorf("delay %d is %v", i+1, delay)
			}
		}
	})
}

// The same happens on one host, and if the run moves between the attempts.
func TestRetryRepeatsOnlyFailedInnerSteps(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		for _, delay := range []time.Duration{time.Millisecond, 6 * time.Second} {
			s.run = event.RunID(delay.String())
			s.create(s.run, client.NewRun{})
			v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
				_, err := steps.Do(ctx, "o", steps.WithRetry(steps.Retry{Attempts: 2, Delay: delay}, func(ctx context.Context, outer *steps.Step) (int, error) {
					good := must(steps.Do(ctx, "good", returning(outer.Attempt, nil)))
					if outer.Attempt == 1 {
						must(steps.Do(ctx, "first", returning(0, nil)))
						return steps.Do(ctx, "bad", returning(0, errors.New("no")))
					}
					return steps.Do(ctx, "bad", returning(good, nil))
				}))
				return err
			})
			s.wantStatus(s.run, event.StatusCompleted)
			s.close(v)
			s.wantRecords(`{"begin":"o#1"}`, `{"begin":"o#1/good#1"}`, `{"step":"o#1/good#1","value":1}`, `{"begin":"o#1/first#1"}`, `{"step":"o#1/first#1","value":0}`,
				`{"begin":"o#1/bad#1"}`, `{"step":"o#1/bad#1","error":"no"}`, `{"retry":"o#1","until":T,"error":"no"}`,
				`{"begin":"o#1"}`, `{"begin":"o#1/bad#1"}`, `{"step":"o#1/bad#1","value":1}`, `{"step":"o#1","value":1}`)
		}
	})
}

func TestWhatEndsRetries(t *testing.T) {
	onStage(t, func(s *stage) {
		s.store(s.acquire(), `{"begin":"crashed#1"}`, `{"begin":"crashed#1"}`)
		var got []string
		s.host(nil, func(ctx context.Context) error {
			try := func(ctx context.Context, name string, fn func(context.Context) (any, error)) {
				attempts := 0
				_, err := steps.Do(ctx, name, steps.WithRetry(steps.Retry{Attempts: 2}, func(ctx context.Context, _ *steps.Step) (any, error) {
					attempts++
					return fn(ctx)
				}))
				_, stored := errors.AsType[*steps.Error](err)
				got = append(got, fmt.Sprint(name, " ", attempts, " ", stored))
			}
			no := errors.New("no")
			try(ctx, "crashed", func(context.Context) (any, error) { return nil, no })
			try(ctx, "no JSON", func(context.Context) (any, error) { return make(chan int), nil })
			short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			try(short, "deadline", func(context.Context) (any, error) { return nil, no })
			try(ctx, "question", func(ctx context.Context) (any, error) {
				return nil, errors.Join(no, steps.Interrupt(ctx, steps.Question{ID: "q"}))
			})
			return nil
		})
		s.wantLines(got, "crashed 2 true", "no JSON 1 true", "deadline 1 true", "question 1 true")
	})
}
