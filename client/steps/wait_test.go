package steps_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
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

func (s *stage) wantWait(id event.RunID, want event.WaitReason) event.Wait {
	s.Helper()
	var got event.Wait
	await.Equal(s, "the wait of "+string(id), want, func() event.WaitReason {
		got = *cmp.Or(s.read(id).Wait, &event.Wait{})
		return got.For
	})
	return got
}

var times = regexp.MustCompile(`"until":\d+`)

// wantRecords compares the records of the run, with T for each time.
func (s *stage) wantRecords(want ...string) {
	s.Helper()
	s.wantLines(strings.Split(times.ReplaceAllString(strings.Join(s.records(), "\n"), `"until":T`), "\n"), want...)
}

func say(ctx context.Context, text string) error {
	_, err := steps.Do(ctx, "say", func(_ context.Context, s *steps.Step) (any, error) { s.Text(text); return nil, nil })
	return err
}

func TestSleepingRunLeavesItsHost(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		ends, earliest := make(chan error, 10), time.Now().Add(9*time.Second)
		host := steps.Host{Idle: time.Second, OnEnd: func(_ event.Run, err error) { ends <- err }}
		agent := func(ctx context.Context, _ event.Run) error {
			err := errors.Join(steps.Sleep(ctx, "short", time.Second), steps.SleepUntil(ctx, "past", time.Unix(-5, 0)), steps.Sleep(ctx, "long", 8*time.Second))
			if err == nil && time.Now().Before(earliest) {
				s.Errorf("the sleep has ended %v early", time.Until(earliest))
			}
			return err
		}
		s.wantServed(s.serve(host, agent))
		if err := <-ends; !errors.Is(err, steps.ErrWaiting) || !errors.Is(err, client.ErrReleased) {
			s.Errorf("the work has ended with %v", err)
		}
		s.wantWait("r", event.WaitTime)
		v := s.serve(steps.Host{}, agent)
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		s.wantRecords(`{"begin":"short#1","until":T}`, `{"step":"short#1","value":null}`, `{"begin":"past#1","until":T}`, `{"step":"past#1","value":null}`,
			`{"begin":"long#1","until":T}`, `{"step":"long#1","value":null}`)
		if epoch := s.state().Epoch; epoch != 2 {
			s.Errorf("the run has the epoch %d", epoch)
		}
	})
}

func TestSleepBeyondTheClustersLimit(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error { return steps.Sleep(ctx, "years", 100_000*time.Hour) })
		if days := time.Until(time.UnixMilli(int64(s.wantWait("r", event.WaitTime).Until))).Hours() / 24; days < 399 || days > 400 {
			s.Errorf("the run sleeps for %v days", days)
		}
		s.close(v)
	})
}

func TestHostKeepsARunThatCannotMove(t *testing.T) {
	onStage(t, func(s *stage) {
		agents := map[event.RunID]func(context.Context) error{
			"inside": func(ctx context.Context) error {
				_, err := steps.Do(ctx, "outer", func(ctx context.Context, _ *steps.Step) (any, error) {
					return nil, steps.Sleep(ctx, "inner", 6*time.Second)
				}, steps.NoRepeat)
				return err
			},
			"deadline": func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, 6*time.Second)
				defer cancel()
				if _, failed := errors.AsType[*steps.Error](steps.Sleep(ctx, "long", time.Hour)); !failed {
					return errors.New("the deadline is not the step's failure")
				}
				return nil
			},
			"abandoned": func(ctx context.Context) error {
				go steps.Sleep(ctx, "long", time.Hour)
				_, err := steps.Do(ctx, "work", lasting(2*time.Second))
				time.Sleep(500 * time.Millisecond)
				return err
			},
		}
		for id := range agents {
			s.create(id, client.NewRun{})
		}
		v := s.serve(steps.Host{}, func(ctx context.Context, run event.Run) error { return agents[run.RunID](ctx) })
		for id := range agents {
			if s.wantStatus(id, event.StatusCompleted); s.read(id).Epoch != 1 {
				s.Errorf("%s has left its host", id)
			}
		}
		s.close(v)
	})
}

func TestInboxTakesMessages(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		queue := client.NewRun{ThreadID: "t", OnBusy: "enqueue"}
		for _, id := range []event.RunID{"r", "cancelled", "early"} {
			s.create(id, queue)
		}
		s.handle("/inbox", func(r *http.Request, send sender) (*http.Response, error) {
			s.intercept.Store(nil)
			defer func() { must(s.client.Cancel(s.Context(), "cancelled", "", 0)) }() // between the read and the append
			return send(r)
		})
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			for _, wait := range []time.Duration{0, time.Hour, 4 * time.Second, time.Second} {
				inputs, err := steps.Inbox(ctx, "inbox", wait)
				got := "got"
				for _, in := range inputs {
					got += " " + in.Messages[0].Text()
				}
				if err := errors.Join(err, say(ctx, got)); err != nil {
					return err
				}
			}
			return nil
		})
		s.wantWait("r", event.WaitMessage)
		s.create("late", queue)
		time.Sleep(2 * time.Second)
		s.create("kept", queue)
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		s.wantTranscript("user: r", "user: early", "assistant: got early", "user: late", "assistant: got late", "user: kept", "assistant: got kept", "assistant: got")
		if run := s.read("late"); run.Status != event.StatusCompleted || run.TakenBy != "r" || s.state().Epoch != 2 {
			s.Errorf("the taken run is %+v, and its taker has the epoch %d", run, s.state().Epoch)
		}
	})
}

// The response to the release is lost, and the run is ready at once.
func TestLostResponseOfAReleaseIsNoTakeover(t *testing.T) {
	onStage(t, func(s *stage) {
		queue, ends := client.NewRun{ThreadID: "t", OnBusy: "enqueue"}, make(chan error, 10)
		s.create("r", queue)
		var lost atomic.Bool
		s.handle("/wait", func(r *http.Request, send sender) (*http.Response, error) {
			if body := must(io.ReadAll(must(r.GetBody()))); strings.Contains(string(body), "waitMs") || lost.Swap(true) {
				return send(r)
			}
			must(send(r)).Body.Close()
			s.create("next", queue)
			time.Sleep(time.Second)
			return nil, io.ErrUnexpectedEOF
		})
		v := s.serve(steps.Host{OnEnd: func(_ event.Run, err error) { ends <- err }}, func(ctx context.Context, _ event.Run) error {
			_, err := steps.Inbox(ctx, "inbox", time.Hour)
			return err
		})
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		if err := <-ends; !errors.Is(err, steps.ErrWaiting) || errors.Is(err, event.ErrFenced) {
			s.Errorf("the work has ended with %v", err)
		}
	})
}

// The second sleep lets a third host replay the race after the time of its loser.
func TestLoserOfARaceLosesOnEachHost(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		queue, winners := client.NewRun{ThreadID: "t", OnBusy: "enqueue"}, make(chan string, 10)
		s.create("r", queue)
		v := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			race, cancel := context.WithCancel(ctx)
			defer cancel()
			first := make(chan string, 2)
			go func() { first <- fmt.Sprint("time ", steps.Sleep(race, "timeout", 7*time.Second)) }()
			go func() { _, err := steps.Inbox(race, "inbox", time.Hour); first <- fmt.Sprint("message ", err) }()
			winner := <-first
			if cancel(); ctx.Err() == nil {
				winners <- winner
			}
			return steps.Sleep(ctx, "rest", 8*time.Second)
		})
		s.wantWait("r", event.WaitMessage)
		s.create("next", queue)
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		s.wantLines([]string{<-winners, <-winners}, "message <nil>", "message <nil>")
	})
}

func TestDrainReleasesRunsThatOnlyWait(t *testing.T) {
	onStage(t, func(s *stage) {
		inside := func(d time.Duration, options ...steps.Option) func(context.Context) error {
			return func(ctx context.Context) error {
				_, err := steps.Do(ctx, "outer", func(ctx context.Context, _ *steps.Step) (any, error) { return nil, steps.Sleep(ctx, "inner", d) }, options...)
				return err
			}
		}
		agents := map[event.RunID]func(context.Context) error{
			"short":        func(ctx context.Context) error { return steps.Sleep(ctx, "short", 4*time.Second) },
			"long-inside":  inside(time.Hour),
			"short-inside": inside(3 * time.Second),
			"once":         inside(7*time.Second, steps.NoRepeat),
		}
		for id := range agents {
			s.create(id, client.NewRun{})
		}
		drain := make(chan struct{})
		v := s.serve(steps.Host{Drain: drain}, func(ctx context.Context, run event.Run) error { return agents[run.RunID](ctx) })
		time.Sleep(time.Second)
		close(drain)
		s.wantWait("short", event.WaitTime)
		s.wantWait("long-inside", event.WaitHost)
		s.wantServed(v)
		s.wantStatus("short-inside", event.StatusCompleted)
		s.wantStatus("once", event.StatusCompleted)
	})
}

func TestWaitsRejectMistakes(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			_, call := steps.Call[any](ctx, "call", steps.Child{Input: "text"})
			_, inner := steps.Do(ctx, "outer", func(ctx context.Context, _ *steps.Step) (any, error) { return nil, steps.Return(ctx, 1) })
			for want, err := range map[string]error{
				"zero time": steps.SleepUntil(ctx, "b", time.Time{}), "needs a name": steps.Sleep(ctx, "", 0),
				"must be a JSON object": call, "inside a step": inner,
			} {
				if !strings.Contains(fmt.Sprint(err), want) {
					s.Errorf("got %v, want %q", err, want)
				}
			}
			return nil
		})
	})
}
