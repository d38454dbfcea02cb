package steps_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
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

// marked returns a text that the proxy of [stage.rejectMarked] rejects. The first request with it "stops" there, or
// "passes" and loses its response, or is "late": it arrives after the next request with the same path.
func marked(name string, status int, first string) string {
	return fmt.Sprintf("[%d %s %s]%5000s", status, first, name, "")
}

var mark = regexp.MustCompile(`\[(\d+) (stops|passes|late) \w+\]`)

func (s *stage) rejectMarked() {
	var seen, late sync.Map
	s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
		if r.URL.Path == "/v1/append" { // the proxy cannot read a body that stays open
			r.Body.Close()
			return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody, Request: r}, nil
		}
		if r.GetBody == nil {
			return send(r)
		}
		found := mark.FindStringSubmatch(string(must(io.ReadAll(must(r.GetBody())))))
		if found == nil {
			if deliver, ok := late.LoadAndDelete(r.URL.Path); ok {
				defer deliver.(func())()
			}
			return send(r)
		}
		if _, again := seen.LoadOrStore(found[0], true); again || found[2] == "stops" {
			return &http.Response{StatusCode: must(strconv.Atoi(found[1])), Body: http.NoBody, Request: r}, nil
		}
		deliver := func() {
			if resp, err := send(r.WithContext(s.Context())); err == nil {
				resp.Body.Close()
			}
		}
		if found[2] == "late" {
			late.Store(r.URL.Path, deliver)
			return &http.Response{StatusCode: http.StatusGatewayTimeout, Body: http.NoBody, Request: r}, nil
		}
		deliver()
		return nil, errors.New("the connection broke")
	}))
}

func TestAProxyRejectsAWriteThatMayBeStored(t *testing.T) {
	tier.Long(t)
	writes := map[string]func(context.Context, string) error{
		"step": func(ctx context.Context, text string) error {
			_, err := steps.Do(ctx, "work", returning(text, nil))
			return err
		},
		"text": func(ctx context.Context, text string) error {
			_, err := steps.Do(ctx, "say", func(_ context.Context, step *steps.Step) (int, error) { step.Text(text); return 1, nil })
			return err
		},
		"call": func(ctx context.Context, text string) error {
			_, err := steps.Call[any](ctx, "child", steps.Child{Input: map[string]string{"state": text}})
			return err
		},
	}
	onStage(t, func(s *stage) {
		defer s.close(s.serve(steps.Host{}, func(context.Context, event.Run) error { return nil }))
		s.rejectMarked()
		var runs sync.WaitGroup
		check := func(kind string, status int, first string) {
			passes := first == "passes"
			inDoubt := kind == "call" && (first == "late" || first == "stops" && status == 200)
			id := event.RunID(fmt.Sprint(kind, status, first))
			h := must(s.client.Start(s.Context(), client.NewRun{RunID: id, Holder: "h"}))
			err := steps.Run(s.Context(), h, func(ctx context.Context) error {
				if err := writes[kind](ctx, marked(kind, status, first)); inDoubt {
					return nil
				} else if passes != (err == nil) || !passes && !strings.Contains(err.Error(), "too_large") {
					s.Errorf("the step of %s: %v", id, err)
				}
				_, err := steps.Do(ctx, "next", returning(2, nil))
				return err
			})
			run := must(s.client.Run(s.Context(), id, client.View{}))
			if inDoubt && (!errors.Is(err, client.ErrCallInDoubt) || run.Status != event.StatusFailed) || !inDoubt && err != nil {
				s.Errorf("%s: %v", id, err)
			}
		}
		for kind := range writes {
			for _, status := range []int{413, 403, 200} {
				for _, first := range []string{"stops", "passes", "late"} {
					runs.Go(func() { check(kind, status, first) })
				}
			}
		}
		runs.Wait()
	})
}

func TestAProxyRejectsTheStoredEndOfARun(t *testing.T) {
	onStage(t, func(s *stage) {
		h, text := s.acquire(), marked("end", 413, "passes")
		defer h.Close()
		s.rejectMarked()
		done, err := h.Finish(s.Context(), client.Finished{Result: []byte(`"` + text + `"`)})
		if run := s.state(); err != nil || done.Tail != run.Tail || run.Status != event.StatusCompleted {
			s.Errorf("%+v, %v; the run has the tail %d and is %s", done, err, run.Tail, run.Status)
		}
	})
}

func TestAProxyBlocksAllCallsAfterALostResponse(t *testing.T) {
	tier.Long(t)
	for blockedFor, want := range map[time.Duration]error{20 * time.Second: nil, time.Hour: client.ErrCallInDoubt} {
		t.Run(blockedFor.String(), func(t *testing.T) {
			onStage(t, func(s *stage) {
				defer s.close(s.serve(steps.Host{}, func(context.Context, event.Run) error { return nil }))
				var passed atomic.Bool
				began := time.Now()
				s.handle("/calls", func(r *http.Request, send sender) (*http.Response, error) {
					if !passed.Swap(true) {
						must(send(r)).Body.Close()
						return nil, errors.New("the connection broke")
					}
					if time.Since(began) < blockedFor {
						return &http.Response{StatusCode: http.StatusRequestEntityTooLarge, Body: http.NoBody, Request: r}, nil
					}
					return send(r)
				})
				ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
				defer cancel()
				err := steps.Run(ctx, s.acquire(), func(ctx context.Context) error {
					_, err := steps.Call[any](ctx, "child", steps.Child{Input: map[string]string{"state": strings.Repeat("x", 5000)}})
					return err
				})
				if run := s.state(); !errors.Is(err, want) || !run.Ended {
					s.Errorf("the run is %s: %v", run.Status, err)
				}
			})
		})
	}
}
