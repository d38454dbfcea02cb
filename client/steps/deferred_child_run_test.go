package steps_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func TestDeferredChildrenRunAfterACancelInASleep(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		ran := make(chan string, 10)
		v := s.serve(steps.Host{}, func(ctx context.Context, run event.Run) error {
			if run.CallerRunID != "" {
				ran <- fmt.Sprint(must(state(ctx)), " ", run.CallerStatus)
				return nil
			}
			for n, on := range [][]event.Status{nil, {event.StatusCancelled}, {event.StatusCompleted, event.StatusFailed}} {
				if err := steps.Defer(ctx, "clean", childWith(n), on...); err != nil {
					return err
				}
			}
			if err := steps.Sleep(ctx, "replay", 6*time.Second); err != nil {
				return err
			}
			return second(steps.Inbox(ctx, "long", time.Hour))
		})
		if s.wantWait("r", event.WaitMessage); len(ran) > 0 {
			s.Errorf("a child has run before the end: %s", <-ran)
		}
		must(s.client.Cancel(s.Context(), "r", "", 0))
		time.Sleep(2 * time.Second)
		s.close(v)
		var got []string
		for len(ran) > 0 {
			got = append(got, <-ran)
		}
		slices.Sort(got)
		s.wantLines(got, "0 cancelled", "1 cancelled")
		s.wantLines(s.records()[:2], `{"begin":"clean#1"}`, `{"step":"clean#1","value":null}`)
	})
}

func TestDeferRejectsMistakes(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			for want, err := range map[string]error{
				"cannot have a timeout": steps.Defer(ctx, "a", steps.Child{Timeout: time.Second}),
				"must be a JSON object": steps.Defer(ctx, "b", steps.Child{Input: 1}),
				"ends only as one of":   steps.Defer(ctx, "c", steps.Child{}, "canceled"),
				"was not created":       steps.Defer(ctx, "d", steps.Child{Limit: &event.Limit{Key: "k"}}),
			} {
				if !strings.Contains(fmt.Sprint(err), want) {
					s.Errorf("got %v, want %q", err, want)
				}
			}
			return nil
		})
	})
}

func TestDeferIsOneWriteAlsoIfItsResponseIsLost(t *testing.T) {
	onStage(t, func(s *stage) {
		var calls, appends atomic.Int64
		s.handle("", func(r *http.Request, send sender) (*http.Response, error) {
			if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/events") {
				appends.Add(1)
			}
			if !strings.HasSuffix(r.URL.Path, "/calls") || calls.Add(1) > 1 {
				return send(r)
			}
			must(send(r)).Body.Close()
			return nil, errors.New("the connection broke")
		})
		err := steps.Run(s.Context(), s.acquire(), func(ctx context.Context) error {
			before := appends.Load()
			err := steps.Defer(ctx, "clean", steps.Child{})
			if calls.Load() != 2 || appends.Load() != before {
				s.Errorf("Defer has made %d calls and %d appends", calls.Load(), appends.Load()-before)
			}
			return err
		})
		if err != nil {
			s.Fatal(err)
		}
		s.wantLines(s.records(), `{"begin":"clean#1"}`, `{"step":"clean#1","value":null}`)
	})
}
