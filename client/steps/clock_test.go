package steps_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// The first host stored the end of a sleep of 3 s on a clock that was wrong.
func TestSleepOfAHostWithAWrongClockKeepsItsLength(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		for _, wrong := range []time.Duration{-time.Hour, time.Hour} {
			s.run = event.RunID(wrong.String())
			s.create(s.run, client.NewRun{})
			claimed := must(s.client.Claim(s.Context(), client.Claim{Holder: "wrong", Max: 1, Wait: time.Second}))[0]
			began := time.Now()
			s.store(s.client.Hold(s.Context(), claimed), fmt.Sprintf(`{"begin":"nap#1","until":%d,"clock":{"skew":%d,"leaps":%d}}`,
				began.Add(wrong+3*time.Second).UnixMilli()+1, (claimed.Clock.MostAhead-wrong).Milliseconds()+1, claimed.Clock.Leaps.Milliseconds()))
			must(0, s.client.Release(s.Context(), s.run, claimed.Epoch, nil))
			v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
				err := steps.Sleep(ctx, "nap", 0)
				if slept := time.Since(began); slept < 3*time.Second || slept > 4*time.Second {
					s.Errorf("the sleep has taken %v", slept)
				}
				return err
			})
			s.wantStatus(s.run, event.StatusCompleted)
			s.close(v)
		}
	})
}

func TestInterruptOfAHostWhoseClockIsBehindExpiresLater(t *testing.T) {
	onStage(t, func(s *stage) {
		s.handle("/v1/claims", func(r *http.Request, send sender) (*http.Response, error) {
			resp, err := send(r)
			if err != nil {
				return nil, err
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			ahead := `"clock":` + strconv.FormatInt(time.Now().Add(time.Hour).UnixMilli(), 10)
			resp.Body = io.NopCloser(bytes.NewReader(regexp.MustCompile(`"clock":\d+`).ReplaceAll(body, []byte(ahead))))
			return resp, err
		})
		s.create("r", client.NewRun{})
		end := time.Now().Truncate(time.Minute).Add(10*time.Minute + 30*time.Second).UTC()
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			return steps.Interrupt(ctx, steps.Question{ID: "q", ExpiresAt: end})
		})
		s.wantStatus("r", event.StatusWaiting)
		if s.close(v); !bytes.Contains(s.state().Outcome, []byte(end.Add(time.Hour).Format("2006-01-02T15:04"))) {
			s.Errorf("the question for %v is %s", end, s.state().Outcome)
		}
	})
}
