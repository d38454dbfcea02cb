package steps_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

var errDeclined = errors.New("card declined")

// apiError has its code and status in fields, and panics if it is nil.
type apiError struct {
	Code       string
	StatusCode int
}

func (e *apiError) Error() string { return "api: " + e.Code }

// grpcError has them in methods.
type grpcError struct{}

func (grpcError) Error() string       { return "grpc" }
func (grpcError) Code() uint32        { return 14 }
func (grpcError) HTTPStatusCode() int { return 503 }

// matches describes what an agent can learn from the error of a step.
func matches(err error) string {
	line := fmt.Sprint(stepError(err).Cause)
	for _, target := range []error{errDeclined, io.EOF, fs.ErrNotExist, context.Canceled, steps.ErrTimeout, steps.ErrInterrupted} {
		if errors.Is(err, target) {
			line += " is " + target.Error()
		}
	}
	return line
}

func TestEachHostDecidesAlikeOnAnError(t *testing.T) {
	cases := []struct {
		fail func(context.Context) error
		want string
	}{
		{func(context.Context) error { return fmt.Errorf("pay: %w", errDeclined) }, "{errors.errorString pay: card declined  0} is card declined"},
		{func(context.Context) error { return fmt.Errorf("pay: %v", errDeclined) }, "{errors.errorString pay: card declined  0}"},
		{func(context.Context) error { return &fs.PathError{Op: "open", Path: "x", Err: syscall.ENOENT} },
			"{fs.PathError open x: " + syscall.ENOENT.Error() + "  0} is file does not exist"},
		{func(context.Context) error { return fmt.Errorf("%w, %w", &apiError{"busy", 429}, io.EOF) }, "{steps_test.apiError api: busy, EOF busy 429} is EOF"},
		{func(context.Context) error { return grpcError{} }, "{steps_test.grpcError grpc 14 503}"},
		{func(ctx context.Context) error {
			return errors.Join(errDeclined, second(steps.Do(ctx, "inner", returning(0, fmt.Errorf("%w %w", io.EOF, grpcError{})))))
		}, "{errors.errorString EOF grpc 14 503} is card declined is EOF"},
		{func(context.Context) error { panic(errDeclined) }, "{panic panic: card declined  0} is card declined"},
		{func(context.Context) error { runtime.Goexit(); return nil }, "{panic runtime.Goexit was called  0}"},
		{func(context.Context) error { return (*apiError)(nil) },
			"{panic panic: runtime error: invalid memory address or nil pointer dereference, in a method of the error *steps_test.apiError  0}"},
	}
	onStage(t, func(s *stage) {
		s.store(s.acquire(), `{"begin":"old#1"}`, `{"step":"old#1","error":"card declined"}`,
			`{"begin":"js#1"}`, `{"step":"js#1","error":"E: no","cause":{"name":"E","message":"no","code":-32000,"status":402}}`)
		s.twice(func(ctx context.Context) {
			s.wantLines([]string{matches(second(steps.Do(ctx, "old", returning(0, nil)))), matches(second(steps.Do(ctx, "js", returning(0, nil))))},
				"{Error card declined  0}", "{E no -32000 402}")
			for _, c := range cases {
				_, err := steps.Do(ctx, "step", func(ctx context.Context, _ *steps.Step) (any, error) { return nil, c.fail(ctx) })
				s.wantLines([]string{matches(err)}, c.want)
			}
		})
	})
}

func TestWhenDecidesAboutTheNextAttempt(t *testing.T) {
	onStage(t, func(s *stage) {
		var got []string
		s.host(nil, func(ctx context.Context) error {
			for _, when := range []func(error) bool{
				func(err error) bool { return err != errDeclined }, func(error) bool { panic("no") }, nil,
			} {
				attempts := 0
				_, err := steps.Do(ctx, "pay", steps.WithRetry(steps.Retry{Attempts: 4, Delay: time.Millisecond}.When(when), func(context.Context, *steps.Step) (any, error) {
					if attempts++; attempts == 1 {
						panic("busy")
					}
					return nil, errDeclined
				}))
				got = append(got, fmt.Sprint(attempts, " ", err))
			}
			return nil
		})
		s.wantLines(got, "2 card declined", "1 panic: busy", "4 card declined")
	})
}

func TestCallHasTheCauseOfItsChild(t *testing.T) {
	onStage(t, func(s *stage) {
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			err := fmt.Errorf("%w: %w", &apiError{"no", 402}, errDeclined)
			if must(state(ctx)) == 1 {
				return fmt.Errorf("pay: %w", second(steps.Do(ctx, "pay", returning(0, err))))
			}
			return err
		})
		s.twice(func(ctx context.Context) {
			for inStep := range 2 {
				_, err := steps.Call[any](ctx, "child", childWith(inStep))
				s.wantLines([]string{matches(err), string(s.read(stepError(err).RunID).CallerRunID)}, "{steps_test.apiError api: no: card declined no 402} is card declined", "r")
			}
		})
		s.close(v)
	})
}

func TestRecordsNameTheStepsBehindAFailure(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(errDeclined, func(ctx context.Context) error {
			began := make(chan struct{})
			go steps.Do(ctx, "keeps the run", func(context.Context, *steps.Step) (any, error) {
				close(began)
				time.Sleep(time.Second)
				return steps.Do(ctx, "beside", returning(1, nil))
			})
			<-began
			_, _ = steps.Do(ctx, "handled", returning(0, io.EOF))
			_, err := steps.Do(ctx, "outer", func(ctx context.Context, _ *steps.Step) (int, error) {
				return steps.Do(ctx, "inner", returning(0, errDeclined))
			})
			must(steps.Do(ctx, "undo", returning(1, nil)))
			return fmt.Errorf("order: %w", err)
		})
		s.wantLines(regexp.MustCompile(`"by":[^\]]*]|[^{]*"late":true`).FindAllString(strings.Join(s.records(), "\n"), -1),
			`"by":["outer#1/inner#1"]`, `"begin":"beside#1","late":true`, `"by":["outer#1"]`)
	})
}

func TestAnOwnErrorNamesNoStep(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(errDeclined, func(ctx context.Context) error {
			_, _ = steps.Do(ctx, "handled", returning(0, errDeclined))
			return errDeclined
		})
		s.wantLines(regexp.MustCompile(`"by":[^\]]*]`).FindAllString(strings.Join(s.records(), "\n"), -1), `"by":[]`)
	})
}

func TestRetryAfterACompensationNeedsForce(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		v := s.serve(steps.Host{}, func(ctx context.Context, run event.Run) error {
			must(steps.Do(ctx, "charge", returning(1, nil)))
			_, err := steps.Do(ctx, "ship", func(context.Context, *steps.Step) (any, error) {
				if run.RetryOf == "" {
					return nil, io.EOF
				}
				return nil, nil
			})
			if err != nil {
				must(steps.Do(ctx, "refund", returning(1, nil)))
			}
			return err
		})
		defer s.close(v)
		s.wantStatus("r", event.StatusFailed)
		if refusal, _ := errors.AsType[*event.NotRetryable](second(s.client.Retry(s.Context(), "r"))); refusal == nil || refusal.Step != "refund#1" {
			s.Fatalf("the refusal is %+v", refusal)
		}
		s.run = must(s.client.ForceRetry(s.Context(), "r")).RunID
		s.wantStatus(s.run, event.StatusCompleted)
		s.wantLines(s.records(), `{"begin":"ship#1"}`, `{"step":"ship#1","value":null}`)
	})
}

func TestErrorKeeps100000Characters(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			_, err := steps.Do(ctx, "work", returning(0, errors.New(strings.Repeat("€", 100_001))))
			if n := strings.Count(err.Error(), "€"); n != 100_000 {
				s.Errorf("the error has %d characters", n)
			}
			return nil
		})
	})
}
