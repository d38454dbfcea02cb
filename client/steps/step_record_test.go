package steps_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestStartRecords(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		// stored runs a step, and reports whether its start record was sent before its function was called.
		stored := func(ctx context.Context, options ...steps.Option) bool {
			before := s.appends.Load()
			return must(steps.Do(ctx, "s", func(context.Context, *steps.Step) (bool, error) { return s.appends.Load() > before, nil }, options...))
		}
		s.host(nil, func(ctx context.Context) error {
			s.wantLines([]string{fmt.Sprint(stored(ctx), stored(ctx, steps.NoRepeat))}, "false true")
			s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
				if r.Method == http.MethodPut { // a renewal
					return nil, io.ErrUnexpectedEOF
				}
				return send(r)
			}))
			time.Sleep(6 * time.Second)
			s.wantLines([]string{fmt.Sprint(stored(ctx), stored(ctx))}, "true false")
			_, err := steps.Do(ctx, "slow", func(context.Context, *steps.Step) (any, error) {
				time.Sleep(time.Second)
				s.wantLines(s.records()[8:], `{"begin":"slow#1"}`)
				return nil, nil
			})
			return err
		})
	})
}

func TestFailureAndResultOfAClaimedRun(t *testing.T) {
	onStage(t, func(s *stage) {
		var told atomic.Bool // a node that is behind does not say that there is nothing to read
		s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
			if strings.HasSuffix(r.URL.Path, "/r/records") && told.Load() {
				s.Error("the host reads records that do not exist")
			}
			resp, err := send(r)
			if err != nil || r.URL.Path != "/v1/claims" {
				return resp, err
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err != nil {
				return nil, err
			}
			told.CompareAndSwap(false, bytes.Contains(body, []byte(`"records":[]`)))
			resp.Body = io.NopCloser(bytes.NewReader(body))
			return resp, nil
		}))
		s.create("r", client.NewRun{})
		v := s.serve(steps.Host{Result: true}, func(ctx context.Context, run event.Run) error {
			if run.RetryOf == "" {
				return fmt.Errorf("%s: %w", strings.Repeat("€", 20_000), &fs.PathError{Op: "open", Path: "x", Err: io.EOF})
			}
			return steps.Return(ctx, uint64(12345678901234567890))
		})
		defer s.close(v)
		_, err := s.client.Result(s.Context(), "r")
		if failed, ok := errors.AsType[*client.NotCompleted](err); !ok || failed.Run.Status != event.StatusFailed {
			s.Fatal(err)
		}
		failure := must(s.client.Steps(s.Context(), "r", fresh.Read)).Failure
		s.wantLines([]string{failure.Name, failure.Message, failure.Stack},
			"fs.PathError", strings.Repeat("€", 32<<10/3), "caused by fs.PathError: open x: EOF\ncaused by errors.errorString: EOF")
		retry := must(s.client.Retry(s.Context(), "r"))
		s.wantLines([]string{string(must(s.client.Result(s.Context(), retry.RunID)))}, "12345678901234567890")
	})
}

func TestTokensOfAStoppedAttemptCount(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(client.ErrCancelRequested, func(ctx context.Context) error {
			_, err := steps.Do(ctx, "model", func(ctx context.Context, step *steps.Step) (any, error) {
				step.Usage(steps.Usage{Model: "m", InputTokens: 7})
				must(s.client.Cancel(s.Context(), s.run, "", time.Minute))
				<-ctx.Done()
				return nil, ctx.Err()
			})
			return err
		})
		s.wantStatus("r", event.StatusCancelled)
		if usage := string(s.state().Usage); !strings.Contains(usage, `"inputTokens":7`) {
			s.Errorf("usage: %s", usage)
		}
	})
}

func TestANegativeCountLeavesAGap(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			_, err := steps.Do(ctx, "model", func(_ context.Context, step *steps.Step) (any, error) {
				step.Usage(steps.Usage{Provider: "p", Model: "m", InputTokens: 7, OutputTokens: -1})
				return nil, nil
			})
			if err == nil {
				s.Error("the step has not failed")
			}
			return nil
		})
		gaps := must(s.client.Usage(s.Context(), s.run, fresh.Read)).Own.Gaps
		if len(gaps) != 1 || gaps[0].Model != "p/m" || gaps[0].Reason != event.GapNoCounts {
			s.Errorf("the gaps are %+v", gaps)
		}
	})
}

func TestListOfInterrupts(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			return errors.Join(steps.Interrupt(ctx, steps.Question{ID: "a", NeedsWrite: true}), steps.Interrupt(ctx, steps.Question{ID: "b"}),
				steps.Interrupt(ctx, steps.Question{ID: "old", ExpiresAt: time.Now().Add(-time.Hour)}))
		})
		restricted := map[string]bool{}
		for i, err := range s.client.Interrupts(s.Context(), event.InterruptQuery{Limit: 1}) {
			restricted[must(i, err).InterruptID] = strings.Contains(string(i.Interrupt.Interrupt), `"runlog.needs":"write"`)
		}
		s.wantLines([]string{fmt.Sprint(restricted)}, "map[a:true b:false]")
	})
}
