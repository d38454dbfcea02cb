package steps_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// hanging is the function of a step that says something, and ignores its context until the test ends.
func (s *stage) hanging(_ context.Context, step *steps.Step) (any, error) {
	step.Text("hanging")
	step.Usage(steps.Usage{Model: "m", InputTokens: 7})
	<-s.Context().Done()
	return nil, nil
}

// stepError returns the *steps.Error in err, or an empty one.
func stepError(err error) *steps.Error {
	if failed, ok := errors.AsType[*steps.Error](err); ok {
		return failed
	}
	return &steps.Error{}
}

// twice runs an agent on a host that is then replaced, and on the next one.
func (s *stage) twice(agent func(context.Context)) {
	s.Helper()
	s.host(event.ErrFenced, func(ctx context.Context) error { agent(ctx); return s.replace(ctx) })
	s.host(nil, func(ctx context.Context) error { agent(ctx); return nil })
}

func TestTimeoutLimitsEachAttempt(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		var asked []string
		causes := make(chan error, 1)
		retry := steps.Retry{Attempts: 3}.When(func(err error) bool { asked = append(asked, stepError(err).Code); return true })
		s.twice(func(ctx context.Context) {
			call(ctx, "c")
			_, err := steps.Tool(ctx, "c", steps.WithRetry(retry, func(ctx context.Context, step *steps.Step) (any, error) {
				if step.Attempt != 2 {
					return s.hanging(ctx, step)
				}
				<-ctx.Done()
				causes <- context.Cause(ctx)
				return "a part", nil
			}), steps.WithTimeout(time.Second))
			if !errors.Is(err, steps.ErrTimeout) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, steps.ErrInterrupted) {
				s.Errorf("the error is %v", err)
			}
			s.wantLines([]string{fmt.Sprint(stepError(err).Cause)}, "{TimeoutError the step tool:c#1 has timed out after 1000 ms step_timeout 0}")
		})
		s.wantLines(append(asked, (<-causes).Error()), "step_timeout", "step_timeout", steps.ErrTimeout.Error())
		s.wantTranscript("assistant:  → f({})", "tool: the step tool:c#1 has timed out after 1000 ms")
		if usage := string(s.state().Usage); !strings.Contains(usage, `"inputTokens":14`) {
			s.Errorf("usage: %s", usage)
		}
	})
}

func TestTimeoutInterruptsAStepThatMustNotRepeat(t *testing.T) {
	onStage(t, func(s *stage) {
		s.twice(func(ctx context.Context) {
			call(ctx, "c")
			_, err := steps.Tool(ctx, "c", steps.WithRetry(steps.Retry{Attempts: 3}, s.hanging), steps.NoRepeat, steps.WithTimeout(time.Second))
			if !errors.Is(err, steps.ErrTimeout) || !errors.Is(err, steps.ErrInterrupted) {
				s.Errorf("the error is %v", err)
			}
		})
		s.wantLines(s.records()[2:], `{"begin":"tool:c#1","once":true}`,
			`{"modelCall":"1-1","in":"tool:c#1","usage":[{"model":"m","inputTokens":7,"outputTokens":0}]}`,
			`{"step":"tool:c#1","interrupted":true,"code":"step_timeout"}`)
		s.wantTranscript("assistant:  → f({})", `tool: {"status":"interrupted","reason":"timeout"}`)
	})
}

// The same happens on one host, and if the run moves between the attempts.
func TestTimeoutCutsOffInnerSteps(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		for _, delay := range []time.Duration{time.Millisecond, 8 * time.Second} {
			s.run = event.RunID(delay.String())
			s.create(s.run, client.NewRun{})
			var effects atomic.Int64
			v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
				_, err := steps.Do(ctx, "o", steps.WithRetry(steps.Retry{Attempts: 2, Delay: delay}, func(ctx context.Context, outer *steps.Step) (any, error) {
					ctx, errs := context.WithoutCancel(ctx), make(chan error, 3)
					go func() {
						errs <- second(steps.Do(ctx, "once", func(ctx context.Context, step *steps.Step) (any, error) {
							effects.Add(1)
							return s.hanging(ctx, step)
						}, steps.NoRepeat))
					}()
					go func() {
						errs <- second(steps.Do(ctx, "slow", func(_ context.Context, step *steps.Step) (any, error) {
							step.Text(fmt.Sprint("attempt ", step.Attempt))
							time.Sleep(time.Duration(2-step.Attempt) * 1100 * time.Millisecond)
							return nil, nil
						}))
					}()
					go func() { errs <- steps.Sleep(ctx, "nap", time.Duration(2-outer.Attempt)*time.Hour) }()
					err := errors.Join(<-errs, <-errs, <-errs)
					if errors.Is(err, steps.ErrInterrupted) {
						return nil, nil
					}
					return nil, errors.Join(err, say(ctx, "too late"))
				}), steps.WithTimeout(time.Second))
				return err
			})
			s.wantStatus(s.run, event.StatusCompleted)
			s.close(v)
			s.wantTranscript("user: "+string(s.run), "assistant: attempt 2")
			if usage := string(s.state().Usage); effects.Load() != 1 || !strings.Contains(usage, `"inputTokens":7`) {
				s.Errorf("%d effects with the usage %s", effects.Load(), usage)
			}
		}
	})
}

// Each of these times is negative when the run wakes.
func TestTimesUntilADeadline(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			end := must(steps.Do(ctx, "offer", returning(time.Now().Add(7*time.Second), nil)))
			must(steps.Do(ctx, "work", returning(1, nil), steps.WithTimeout(time.Until(end))))
			return errors.Join(steps.Sleep(ctx, "sleep", time.Until(end)), second(steps.Inbox(ctx, "inbox", time.Until(end)-time.Second)))
		})
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
	})
}

func TestTimeoutsOutsideTheRangeHaveNoEffect(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			for _, d := range []time.Duration{-1, 1, 999 * time.Microsecond, 401 * 24 * time.Hour} {
				for _, err := range []error{
					second(steps.Do(ctx, "a", returning(1, nil), steps.WithTimeout(d))), second(steps.Call[any](ctx, "b", steps.Child{Timeout: d})),
				} {
					if !strings.Contains(fmt.Sprint(err), "must be from 1 ms to 400 days") {
						s.Errorf("%v: %v", d, err)
					}
				}
			}
			return second(steps.Do(ctx, "long", lasting(time.Second), steps.WithTimeout(400*24*time.Hour)))
		})
		s.wantLines(s.records(), `{"begin":"long#1"}`, `{"step":"long#1","value":null}`)
	})
}

func TestTimeoutOfACallNeedsNoHost(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		errs := make(chan error, 1)
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			_, err := steps.Call[any](ctx, "child", steps.Child{Agent: "nobody", Timeout: 8 * time.Second})
			if ctx.Err() == nil {
				errs <- err
			}
			return nil
		})
		s.wantWait("r", event.WaitCalls)
		err := await.Receive(s, "the end of the call", errs)
		if s.close(v); !errors.Is(err, steps.ErrTimeout) || s.read(stepError(err).RunID).Status != event.StatusFailed {
			s.Errorf("the error is %#v", err)
		}
	})
}

func TestRunThatTimesOutKeepsNoSlotAndCanBeRetried(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{TimeoutMs: 2000})
		ends := make(chan error, 2)
		v := s.serve(steps.Host{Concurrency: 1, OnEnd: func(_ event.Run, err error) { ends <- err }}, func(ctx context.Context, run event.Run) error {
			call(ctx, "c")
			if run.RetryOf == "" {
				return second(steps.Tool(ctx, "c", s.hanging))
			}
			return second(steps.Tool(ctx, "c", returning("done", nil)))
		})
		defer s.close(v)
		s.wantStatus("r", event.StatusFailed)
		if result, ended := second(s.client.Result(s.Context(), "r")), await.Receive(s, "the end of the work", ends); !errors.Is(result, client.ErrRunTimeout) || !errors.Is(ended, client.ErrRunTimeout) {
			s.Fatalf("the client gets %v, and the host %v", result, ended)
		}
		s.run = must(s.client.Retry(s.Context(), "r")).RunID
		s.wantStatus(s.run, event.StatusCompleted)
		s.wantTranscript("tool: done")
	})
}
