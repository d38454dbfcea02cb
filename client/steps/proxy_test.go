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
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// marked returns a text that the proxy of [stage.rejectMarked] rejects. With passes, the first request with it reaches a node,
// and its answer gets lost.
func marked(name string, status int, passes bool) string {
	return fmt.Sprintf("[%d %t %s]%5000s", status, passes, name, "")
}

var mark = regexp.MustCompile(`\[(\d+) (true|false) \w+\]`)

func (s *stage) rejectMarked() {
	var seen sync.Map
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
			return send(r)
		}
		if _, again := seen.LoadOrStore(found[0], true); again || found[2] == "false" {
			return &http.Response{StatusCode: must(strconv.Atoi(found[1])), Body: http.NoBody, Request: r}, nil
		}
		if resp, err := send(r); err == nil {
			resp.Body.Close()
		}
		return nil, errors.New("the connection broke")
	}))
}

func TestAProxyRejectsAWriteThatMayBeStored(t *testing.T) {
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
		check := func(kind string, status int, passes bool) {
			id := event.RunID(fmt.Sprint(kind, status, passes))
			h := must(s.client.Start(s.Context(), client.NewRun{RunID: id, Holder: "h"}))
			err := steps.Run(s.Context(), h, func(ctx context.Context) error {
				if err := writes[kind](ctx, marked(kind, status, passes)); passes != (err == nil) || !passes && !strings.Contains(err.Error(), "too_large") {
					s.Errorf("the step of %s: %v", id, err)
				}
				_, err := steps.Do(ctx, "next", returning(2, nil))
				return err
			})
			if err != nil {
				s.Errorf("%s: %v", id, err)
			}
		}
		for kind := range writes {
			for _, status := range []int{413, 403, 200} {
				runs.Go(func() { check(kind, status, true) })
				runs.Go(func() { check(kind, status, false) })
			}
		}
		runs.Wait()
	})
}

func TestAProxyRejectsTheStoredEndOfARun(t *testing.T) {
	onStage(t, func(s *stage) {
		h, text := s.acquire(), marked("end", 413, true)
		defer h.Close()
		s.rejectMarked()
		done, err := h.Finish(s.Context(), client.Finished{Result: []byte(`"` + text + `"`)})
		if run := s.state(); err != nil || done.Tail != run.Tail || run.Status != event.StatusCompleted {
			s.Errorf("%+v, %v; the run has the tail %d and is %s", done, err, run.Tail, run.Status)
		}
	})
}
