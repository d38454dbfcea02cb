//go:build e2e

package stepstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/client/steps/stepstest"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	if err := localnode.Build(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	defer localnode.Discard()
	m.Run()
}

var patient = stepstest.Options{Timeout: await.Limit}

func do(ctx context.Context, name string, fn func(*steps.Step), options ...steps.Option) error {
	_, err := steps.Do(ctx, name, func(_ context.Context, s *steps.Step) (any, error) { fn(s); return nil, nil }, options...)
	return err
}

func nothing(*steps.Step) {}

func TestEachMistakeIsFound(t *testing.T) {
	t.Parallel()
	const line = ` \(crashtest_test.go:\d+\)`
	var hosts atomic.Int64
	for name, c := range map[string]struct {
		agent func(context.Context, stepstest.Effect) error
		want  string
	}{
		"a step writes a variable": {func(ctx context.Context, _ stepstest.Effect) error {
			euros := 0
			return errors.Join(do(ctx, "price", func(*steps.Step) { euros = 7 }), steps.Return(ctx, map[string]int{"euros": euros}))
		}, `after the result of the step price#1 is stored` + line + `.\nThe result at .euros is 0, but 7 without a crash`},
		"an effect outside steps": {func(ctx context.Context, effect stepstest.Effect) error {
			effect("mail", "")
			return do(ctx, "a", nothing)
		}, `The effect "mail"` + line + ` happens 2 times, but 1 time without a crash.\nIt is outside steps`},
		"an effect without a key": {func(ctx context.Context, effect stepstest.Effect) error {
			return do(ctx, "charge", func(*steps.Step) { effect("charge", "") })
		}, `before its result is stored` + line + `(?s).*It has no key, so the step charge#1 repeats it`},
		"a random key outside steps": {func(ctx context.Context, effect stepstest.Effect) error {
			key := fmt.Sprint(rand.Uint64())
			return do(ctx, "charge", func(*steps.Step) { effect("charge", key) })
		}, `Its key changes when the step charge#1 runs again`},
		"the clock outside steps": {func(ctx context.Context, _ stepstest.Effect) error {
			now := time.Now()
			quoted, err := steps.Do(ctx, "quote", func(context.Context, *steps.Step) (time.Time, error) { return time.Now(), nil })
			return errors.Join(err, steps.Return(ctx, now.After(quoted)))
		}, `quote#1 is stored` + line + `.\nThe result is true, but false`},
		"a loop without a fixed order": {func(ctx context.Context, _ stepstest.Effect) (err error) {
			items := []string{"a", "b"}
			if hosts.Add(1) > 3 { // as a map could, from the first crash on
				slices.Reverse(items)
			}
			return errors.Join(do(ctx, items[0], nothing), do(ctx, items[1], nothing))
		}, `of the step a#1` + line + `.\nThe status is failed \(An earlier host has called the step a#1`},
		"an interrupted step is done again": {func(ctx context.Context, effect stepstest.Effect) error {
			mail := func(*steps.Step) { effect("mail", "") }
			if do(ctx, "mail", mail, steps.NoRepeat) != nil {
				return do(ctx, "mail", mail, steps.NoRepeat)
			}
			return nil
		}, `happens 2 times(?s).*interrupted a step with NoRepeat`},
		"a finished step is done again after an interruption": {func(ctx context.Context, effect stepstest.Effect) (err error) {
			for range 2 {
				charged := do(ctx, "charge", func(s *steps.Step) { effect("charge", s.Key) })
				if err = errors.Join(charged, do(ctx, "print", nothing, steps.NoRepeat)); err == nil {
					break
				}
			}
			return err
		}, `"charge"` + line + ` happens 2 times(?s).*repeated a step that had finished`},
		"goroutines share a name": {func(ctx context.Context, _ stepstest.Effect) error {
			other := make(chan error, 1)
			go func() {
				time.Sleep(300 * time.Millisecond) // a lookup, during which the first step ends
				other <- do(ctx, "invoice", nothing)
			}()
			return errors.Join(do(ctx, "invoice", nothing), <-other)
		}, line + `.\n.*share the name invoice and have no fixed order`},
		"no scripted model": {func(ctx context.Context, _ stepstest.Effect) error {
			return do(ctx, "model", func(s *steps.Step) { s.Text(fmt.Sprint(rand.Uint64())) })
		}, `^Two runs without a crash differ.\nMessage 1 of the transcript`},
		"no agent for a child": {func(ctx context.Context, _ stepstest.Effect) error {
			_, err := steps.Call[any](ctx, "c", steps.Child{Agent: "other"})
			return err
		}, `^The run does not end.\nIt waits for a child of the agent "other"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := stepstest.TryCrashes(t, func(effect stepstest.Effect) steps.Agent {
				return func(ctx context.Context, _ event.Run) error { return c.agent(ctx, effect) }
			}, stepstest.Options{Concurrency: 1, Timeout: await.Limit})
			if !regexp.MustCompile(c.want).MatchString(fmt.Sprint(err)) {
				t.Errorf("got\n%v\nwant\n%s", err, c.want)
			}
		})
	}
}

func TestInterruptsChildrenAndTimeouts(t *testing.T) {
	t.Parallel()
	o := patient
	o.Answer = func(event.ListedInterrupt) any { return true }
	o.Agents = func(stepstest.Effect) map[event.AgentName]steps.Agent {
		return map[event.AgentName]steps.Agent{"slow": func(ctx context.Context, _ event.Run) error { return steps.Sleep(ctx, "nap", 2*time.Hour) }}
	}
	var timedOut atomic.Bool
	stepstest.CrashTest(t, func(effect stepstest.Effect) steps.Agent {
		return func(ctx context.Context, run event.Run) error {
			history, err := steps.History(ctx)
			if err != nil || len(history.Interrupts) == 0 {
				return errors.Join(err, steps.Interrupt(ctx, steps.Question{ID: "ok"}))
			}
			if _, err := steps.Call[any](ctx, "child", steps.Child{Agent: "slow", Timeout: time.Hour}); !errors.Is(err, steps.ErrTimeout) {
				return err
			}
			timedOut.Store(true)
			return errors.Join(do(ctx, "refund", func(s *steps.Step) { effect("refund", s.Key) }), steps.Return(ctx, run.RunID))
		}
	}, o)
	if !timedOut.Load() {
		t.Error("the child has not timed out")
	}
}

// perform runs a random program that follows the rules.
func perform(ctx context.Context, effect stepstest.Effect, seed uint64, depth int) (err error) {
	r := rand.New(rand.NewPCG(seed, uint64(depth)))
	for n := 1 + r.IntN(3); n > 0 && err == nil; n-- {
		name, inner := fmt.Sprint("s", seed%1000), r.Uint64()
		switch r.IntN(5 + 2*min(depth, 1)) {
		case 0:
			err = do(ctx, name, func(s *steps.Step) { s.Text(name); effect(name, s.Key) })
		case 1:
			err = do(ctx, name, func(*steps.Step) { effect(fmt.Sprint(inner), "") }, steps.NoRepeat)
		case 2:
			err = steps.Sleep(ctx, name, time.Duration(1+inner%9)*time.Hour)
		case 3:
			_, err = steps.Inbox(ctx, name, time.Minute)
		case 4:
			_, err = steps.Do(ctx, name, steps.WithRetry(steps.Retry{Attempts: 2, Delay: time.Hour}, func(_ context.Context, s *steps.Step) (any, error) {
				if s.Reasoning(name); s.Attempt == 1 {
					return nil, errors.New("busy")
				}
				return nil, nil
			}))
		case 5:
			_, err = steps.Do(ctx, name, func(ctx context.Context, _ *steps.Step) (any, error) {
				return nil, perform(ctx, effect, inner, depth-1)
			})
		case 6:
			var branch sync.WaitGroup
			var other error
			branch.Go(func() { other = do(ctx, name+" beside", func(s *steps.Step) { s.Text("beside") }) })
			err = do(ctx, name, func(s *steps.Step) { s.Text(name) })
			branch.Wait()
			err = errors.Join(err, other)
		}
	}
	return err
}

func TestCorrectProgramsPass(t *testing.T) {
	t.Parallel()
	for _, seed := range tier.Seeds(3, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			points := stepstest.CrashTest(t, func(effect stepstest.Effect) steps.Agent {
				return func(ctx context.Context, _ event.Run) error { return perform(ctx, effect, seed, 1) }
			}, patient)
			if points < 3 {
				t.Errorf("only %d points", points)
			}
		})
	}
}

func TestSkipAndCheck(t *testing.T) {
	t.Parallel()
	c := stepstest.NewCluster(t)
	shop := func(first string) steps.Agent {
		return func(ctx context.Context, _ event.Run) error {
			if err := do(ctx, first, nothing); err != nil {
				return err
			}
			return errors.Join(steps.Sleep(ctx, "bake", 8*time.Hour), steps.Sleep(ctx, "cool", time.Millisecond))
		}
	}
	c.Serve(steps.Host{Agent: "shop"}, shop("charge"))
	if _, err := c.Client.CreateRun(t.Context(), client.NewRun{RunID: "r", Agent: "shop", Input: []byte("{}")}); err != nil {
		t.Fatal(err)
	}
	read := func() event.Run {
		run, _ := c.Client.Run(t.Context(), "r", client.View{}) // an error fails the checks of the run
		return run
	}
	asleep := await.Value(t, "the run sleeps", read, func(r event.Run) bool { return r.Wait != nil && r.Wait.For == event.WaitTime })
	broken := func(context.Context, event.Run) error { return errors.New("broken") }
	for want, agent := range map[string]steps.Agent{
		`^{1 \[\] 0 0}$`: shop("charge"), `r charge#1 An earlier host`: shop("pay"), `fails before it calls the step charge#1: broken`: broken,
	} {
		got, err := steps.Check(t.Context(), c.Client, agent, steps.CheckOptions{Agent: "shop"})
		if err != nil || !regexp.MustCompile(want).MatchString(fmt.Sprint(got)) {
			t.Errorf("Check returned %v and %v, want %s", got, err, want)
		}
	}
	if now := read(); now.Tail != asleep.Tail || now.Epoch != asleep.Epoch {
		t.Errorf("Check has changed the run: %+v", now)
	}
	c.Skip(8 * time.Hour)
	await.Equal(t, "the status", event.StatusCompleted, func() event.Status { return read().Status })
}

func TestSkipEndsTheWaitsThatAHostKeeps(t *testing.T) {
	t.Parallel()
	c := stepstest.NewCluster(t)
	c.Skip(time.Hour)
	h, err := c.Client.Start(t.Context(), client.NewRun{Holder: "h"})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		ended <- steps.Run(t.Context(), h, func(ctx context.Context) error { return steps.Sleep(ctx, "bake", 8*time.Hour) })
	}()
	c.Skip(7 * time.Hour)
	if c.Skip(0); len(ended) > 0 {
		t.Fatal("the sleep has ended an hour early")
	}
	c.Skip(time.Hour)
	if err := await.Receive(t, "the end of the run", ended); err != nil {
		t.Error(err)
	}
}

func TestCheckOfManyRuns(t *testing.T) {
	t.Parallel()
	c, runs := stepstest.NewCluster(t), tier.Pick(20, 1000)
	agent := func(last string) steps.Agent {
		return func(ctx context.Context, _ event.Run) error {
			for range 19 {
				if err := do(ctx, "work", nothing); err != nil {
					return err
				}
			}
			return steps.Sleep(ctx, last, time.Hour)
		}
	}
	var left atomic.Int64
	c.Serve(steps.Host{OnEnd: func(event.Run, error) { left.Add(1) }}, agent("nap"))
	for n := range runs {
		if _, err := c.Client.CreateRun(t.Context(), client.NewRun{RunID: event.RunID(fmt.Sprint(n%2, "-", n)), Input: []byte("{}")}); err != nil {
			t.Fatal(err)
		}
	}
	await.Equal(t, "the number of runs that sleep", int64(runs), left.Load)
	for o, want := range map[steps.CheckOptions]int{{}: runs, {Prefix: "1-"}: runs / 2, {Max: 3}: 3, {Agent: "other"}: 0} {
		code, diverged := agent("nap"), 0
		if want == runs {
			code, diverged = agent("renamed"), runs
		}
		began := time.Now()
		got, err := steps.Check(t.Context(), c.Client, code, o)
		if t.Logf("%+v: %v", o, time.Since(began)); err != nil || got.Checked != want || len(got.Diverged) != diverged {
			t.Errorf("%+v: %d of %d runs diverge, want %d of %d: %v", o, len(got.Diverged), got.Checked, diverged, want, err)
		}
		if got.LeftOut != runs-want {
			t.Errorf("%+v: %d runs are left out, want %d", o, got.LeftOut, runs-want)
		}
	}
}

func TestCheckSkipsARunWithoutSteps(t *testing.T) {
	t.Parallel()
	c := stepstest.NewCluster(t)
	if _, err := c.Client.CreateRun(t.Context(), client.NewRun{RunID: "new", Input: []byte("{}")}); err != nil {
		t.Fatal(err)
	}
	agent := func(ctx context.Context, _ event.Run) error { return do(ctx, "work", nothing) }
	got, err := steps.Check(t.Context(), c.Client, agent, steps.CheckOptions{})
	if err != nil || got.Checked != 0 || got.Skipped != 1 {
		t.Errorf("%d runs are checked and %d skipped, want 0 and 1: %v", got.Checked, got.Skipped, err)
	}
}

func TestStatusAndMetadata(t *testing.T) {
	t.Parallel()
	newAgent := func(stepstest.Effect) steps.Agent {
		return func(ctx context.Context, run event.Run) error {
			if string(run.Metadata) != `{"user":"ann"}` {
				return errors.New("no user")
			}
			return do(ctx, "pay", nothing)
		}
	}
	o := stepstest.Options{Timeout: await.Limit, Status: event.StatusCompleted}
	if _, err := stepstest.TryCrashes(t, newAgent, o); !regexp.MustCompile(`ends as failed, not as completed.\n.*no user`).MatchString(fmt.Sprint(err)) {
		t.Errorf("an agent that always fails: %v", err)
	}
	o.Metadata = map[string]string{"user": "ann"}
	stepstest.CrashTest(t, newAgent, o)
}

// stopping keeps the message of Fatal.
type stopping struct {
	testing.TB
	message chan string
}

func (s stopping) Fatal(args ...any) {
	s.message <- fmt.Sprint(args...)
	runtime.Goexit()
}

func TestAFrozenClockIsNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := stopping{t, make(chan string)}
		go func() {
			defer close(s.message)
			stepstest.NewCluster(s)
		}()
		if got := <-s.message; !strings.Contains(got, "synctest") {
			t.Errorf("NewCluster says %q", got)
		}
	})
}

func TestSummariesInCrashTestAndCheck(t *testing.T) {
	t.Parallel()
	input := json.RawMessage(`{"messages":[{"id":"1","role":"user","content":"Hi"},{"id":"2","role":"assistant","content":"Hi"},{"id":"3","role":"user","content":"Hi"}]}`)
	summarize := &steps.Summarize{AboveChars: 1, Write: func(context.Context, []client.Message, *steps.Step) (string, error) { return "GIST", nil }}
	agent := func(ctx context.Context, _ event.Run) error {
		if c, err := steps.History(ctx); err != nil || !strings.HasSuffix(c.Messages[0].Text(), "GIST") {
			return errors.Join(err, errors.New("no summary"))
		}
		return steps.Sleep(ctx, "bake", 8*time.Hour)
	}
	stepstest.CrashTest(t, func(stepstest.Effect) steps.Agent { return agent }, stepstest.Options{Input: input, Summarize: summarize, Status: event.StatusCompleted})

	c := stepstest.NewCluster(t)
	left := make(chan error, 1)
	c.Serve(steps.Host{Summarize: summarize, OnEnd: func(_ event.Run, err error) { left <- err }}, agent)
	if _, err := c.Client.CreateRun(t.Context(), client.NewRun{Input: input}); err != nil {
		t.Fatal(err)
	}
	if err := <-left; !errors.Is(err, steps.ErrWaiting) {
		t.Fatal(err)
	}
	for diverged, option := range []*steps.Summarize{summarize, nil} {
		if got, err := steps.Check(t.Context(), c.Client, agent, steps.CheckOptions{Summarize: option}); err != nil || got.Checked != 1 || len(got.Diverged) != diverged {
			t.Errorf("Check returned %v and %v", got, err)
		}
	}
}
