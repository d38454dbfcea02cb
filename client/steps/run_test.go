package steps_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestRunEndsAfterItsSteps(t *testing.T) {
	onStage(t, func(s *stage) {
		h := must(s.client.Start(s.Context(), client.NewRun{RunID: s.run, Holder: "h", Started: new(false)}))
		err := steps.Run(s.Context(), h, func(ctx context.Context) error {
			begun := make(chan struct{})
			go steps.Do(ctx, "slow", func(_ context.Context, s *steps.Step) (int, error) {
				close(begun)
				time.Sleep(time.Second)
				s.Text("done")
				return 0, nil
			})
			<-begun
			return nil
		})
		if status := s.state().Status; err != nil || status != event.StatusCompleted {
			s.Errorf("%v, %s", err, status)
		}
		s.wantTranscript("assistant: done")
	})
}

func TestReadersDoNotGetTheAgentsError(t *testing.T) {
	onStage(t, func(s *stage) {
		secret := errors.New("the password is wrong")
		s.host(secret, func(context.Context) error { return secret })
		if got := *s.state().Error; got != (event.RunError{Message: "The agent failed.", Code: "agent_failed"}) {
			s.Error(got)
		}
	})
}

func TestReadersGetOnlyThePublicPartOfAnError(t *testing.T) {
	secret := errors.New("the password is wrong")
	for public, want := range map[*steps.PublicError]event.RunError{
		{Code: "no_credit", Message: "No credit.", Err: secret}: {Code: "no_credit", Message: "No credit."},
		{Err: secret}: {Code: "agent_failed", Message: "The agent failed."},
	} {
		t.Run(want.Code, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.host(secret, func(context.Context) error { return fmt.Errorf("account 7: %w", public) })
				if got := *s.state().Error; got != want {
					s.Error(got)
				}
			})
		})
	}
}

func TestTakeoversAreCountedAndReleasesAreNot(t *testing.T) {
	onStage(t, func(s *stage) {
		config := steps.Config{MaxTakeovers: 1}
		release := func(work func(context.Context)) {
			ctx, stop := context.WithCancel(s.Context())
			defer stop()
			err := config.Run(ctx, s.acquire(), func(ctx context.Context) error { work(ctx); stop(); return ctx.Err() })
			if lease := s.state().Lease.State; !errors.Is(err, client.ErrReleased) || !errors.Is(err, context.Canceled) || lease != event.LeaseStateReleased {
				s.Fatalf("%v, and the lease is %s", err, lease)
			}
		}
		die := func() { s.acquire().Close() }
		die()
		for range 3 {
			release(func(context.Context) {})
		}
		release(func(ctx context.Context) { must(steps.Do(ctx, "a", returning(1, nil))) }) // the count begins again
		die()
		release(func(context.Context) {})
		die()
		err := config.Run(s.Context(), s.acquire(), func(context.Context) error { return errors.New("the agent was called") })
		if got := s.state().Error; !errors.Is(err, steps.ErrTooManyTakeovers) || got == nil || got.Code != "too_many_takeovers" {
			s.Errorf("%v, %v", err, got)
		}
	})
}

func TestLostResponsesWriteNothingTwice(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		var deafUntil time.Time // longer than the retries of one call
		s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
			resp, err := send(r)
			if err != nil || !isAppend(r) {
				return resp, err
			}
			if deafUntil.IsZero() {
				deafUntil = time.Now().Add(10 * time.Second)
			}
			if time.Now().Before(deafUntil) {
				resp.Body.Close()
				return nil, io.ErrUnexpectedEOF
			}
			deafUntil = time.Time{}
			return resp, nil
		}))
		s.host(nil, func(ctx context.Context) error {
			must(steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (int, error) { s.Text("Hi"); return 1, nil }))
			s.intercept.Store(nil)
			return nil
		})
		s.wantLines(s.records(), `{"begin":"model#1"}`, `{"step":"model#1","value":1}`)
		s.wantTranscript("assistant: Hi")
	})
}

// A renewal can report the end of the run before the response to RUN_FINISHED arrives.
func TestOwnEndIsNotAnError(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
				resp, err := send(r)
				if err == nil && isAppend(r) && ctx.Err() == nil {
					resp.Body.Close()
					return nil, io.ErrUnexpectedEOF
				}
				return resp, err
			}))
			return nil
		})
	})
}

func TestInterruptsAndHistory(t *testing.T) {
	onStage(t, func(s *stage) {
		interrupt := func(id event.RunID, newBranch bool, resume string) *client.Handle {
			s.run = id
			input := fmt.Sprintf(`{"messages":[{"id":"q-%s","role":"user","content":"question %s"}]%s}`, id, id, resume)
			return must(s.client.Start(s.Context(), client.NewRun{RunID: id, ThreadID: "t", Holder: "h", NewBranch: newBranch, Input: []byte(input), TakeoverMs: new(int64(60_000))}))
		}
		history := func(want ...string) func(context.Context) error {
			return func(ctx context.Context) error {
				c := must(steps.History(ctx))
				got := lines(c.Messages)
				for _, i := range c.Interrupts {
					got = append(got, fmt.Sprintf("%s %s %s", i.InterruptID, i.Status, i.Response))
				}
				s.wantLines(got, want...)
				if !strings.Contains(string(c.Input), "question "+string(s.run)) {
					s.Errorf("the input is %s", c.Input)
				}
				return nil
			}
		}
		raising := func(ctx context.Context) {
			must(steps.Do(ctx, "outer", func(ctx context.Context, _ *steps.Step) (int, error) {
				return steps.Do(ctx, "inner", func(ctx context.Context, s *steps.Step) (int, error) {
					s.Text("May I?")
					return 0, steps.Interrupt(ctx, steps.Question{ID: "ok"})
				})
			}))
		}
		_ = steps.Run(s.Context(), interrupt("a", false, ""), func(ctx context.Context) error { raising(ctx); return s.replace(ctx) })
		s.host(nil, func(ctx context.Context) error { raising(ctx); return history("user: question a")(ctx) })
		if run := s.state(); run.Status != event.StatusWaiting || string(run.Outcome) != `{"interrupts":[{"id":"ok","reason":"input_required"}],"type":"interrupt"}` {
			s.Fatalf("%s, %s", run.Status, run.Outcome)
		}
		err := errors.Join(
			steps.Run(s.Context(), interrupt("b", false, `,"resume":[{"interruptId":"ok","status":"resolved","payload":true}]`),
				history("user: question a", "assistant: May I?", "user: question b", "ok resolved true")),
			steps.Run(s.Context(), interrupt("c", true, ""), history("user: question c")))
		if err != nil {
			s.Error(err)
		}
	})
}

func TestUsageAndMetadataOfAnotherLanguageAreKept(t *testing.T) {
	onStage(t, func(s *stage) {
		h := s.acquire()
		must(h.Append(s.Context(), must(event.ParseEvent([]byte(`{"type":"RAW","source":"runlog.record","event":{"step":"a#1","value":1,"notes":[`+
			`{"usage":{"model":"m","inputTokens":2000000}},{"usage":{"model":"n","inputTokens":1}},{"metadata":{"a":1,"b":1}},`+
			`{"usage":{"model":"m","inputTokens":3,"outputTokens":4}},{"metadata":{"b":2}}]}}`)))))
		h.Close()
		s.host(nil, func(ctx context.Context) error { return second(steps.Do(ctx, "a", returning(2, nil))) })
		events := must(s.client.Events(s.Context(), s.run, client.EventsQuery{Read: fresh.Read})).Records
		s.wantLines([]string{string(events[len(events)-1].Raw)}, `{"metadata":{"a":1,"b":2},"runId":"r","threadId":"`+string(s.state().ThreadID)+`","type":"RUN_FINISHED",`+
			`"usage":[{"inputTokens":2000003,"model":"m","outputTokens":4},{"inputTokens":1,"model":"n"}]}`)
	})
}

func second[T any](_ T, err error) error { return err }
