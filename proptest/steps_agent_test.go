package proptest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// reply is what a model or a tool gives in one attempt. Its Words are different each time.
type reply struct {
	Words    []string
	Thinks   bool
	Fails    bool
	Calls    []string // the kinds of the tools to call
	Attempt  int
	Epoch    event.Epoch
	Duration time.Duration // of each word
}

var uniqueWord = regexp.MustCompile(`[0-9a-f]{16}`)

var toolKinds = []string{"text", "json", "nested", "once"}

// world is everything outside the hosts of one run: the model and the tools. It remembers each attempt.
type world struct {
	seed uint64 // decides the shape of the replies, so that runs with one seed have the same number of appends

	mu       sync.Mutex
	attempts map[string][]reply // by the name of the step
	given    map[string]reply   // if it is not nil, the world gives these replies
}

func (w *world) ask(name string, attempt int, epoch event.Epoch) reply {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.given != nil {
		if r, ok := w.given[name]; ok {
			return r
		}
		return reply{Words: []string{"the other run has not finished " + name}}
	}
	shape := uniqueWord.ReplaceAllString(name, "")
	rnd := rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, w.seed, shape, attempt))))
	r := reply{Thinks: rnd.IntN(3) == 0, Fails: rnd.IntN(6) == 0, Attempt: attempt, Epoch: epoch, Duration: time.Duration(2+rnd.IntN(3)) * appendTick}
	for range 1 + rnd.IntN(2) {
		r.Words = append(r.Words, fmt.Sprintf("%016x ", rand.Uint64()))
	}
	for range 1 + rnd.IntN(3) {
		r.Calls = append(r.Calls, toolKinds[rnd.IntN(len(toolKinds))])
	}
	w.attempts[name] = append(w.attempts[name], r)
	return r
}

// stepAgent is an agent on one host. What it does next depends on the results of its steps. It computes the name that
// each step must have.
type stepAgent struct {
	t     *testing.T
	world *world
	run   event.RunID
	epoch event.Epoch
}

func (a stepAgent) ask(name string, s *steps.Step) reply {
	if key := sha256.Sum256([]byte(string(a.run) + "\x00" + name)); s.Key != fmt.Sprintf("%x", key[:16]) {
		a.t.Errorf("%s: the step %s has the key of another name", a.run, name)
	}
	return a.world.ask(name, s.Attempt, a.epoch)
}

// work calls the model until it has answered twice, runs the tools of each answer at once, and says what it has seen.
func (a stepAgent) work(ctx context.Context) error {
	var seen []string
	for n, answers := 1, 0; answers < 2; n++ {
		name := fmt.Sprint("model#", n)
		r, err := steps.Do(ctx, "model", a.model(name, "", true))
		if failed, ok := errors.AsType[*steps.Error](err); ok {
			seen = append(seen, failed.Text)
			continue
		}
		if err != nil {
			return err
		}
		answers++
		results, errs := make([]string, len(r.Calls)), make([]error, len(r.Calls))
		var tools sync.WaitGroup
		for i, kind := range r.Calls {
			tools.Go(func() {
				results[i], errs[i] = a.tool(ctx, kind, callID(r, i))
				if failed, ok := errors.AsType[*steps.Error](errs[i]); ok {
					results[i], errs[i] = failed.Text, nil
				}
			})
		}
		tools.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		seen = append(append(seen, r.Words...), results...)
	}
	_, err := steps.Do(ctx, "summary", func(_ context.Context, s *steps.Step) (any, error) {
		a.ask("summary#1", s)
		s.Text(": " + strings.Join(seen, "|"))
		return nil, nil
	})
	return err
}

func callID(r reply, i int) string {
	return fmt.Sprintf("%s-%s-%d", r.Calls[i], strings.TrimSpace(r.Words[0]), i)
}

// model streams a reply. Its messages begin with the lane: the call in which the step runs, or nothing.
func (a stepAgent) model(name, lane string, mayCall bool) func(context.Context, *steps.Step) (reply, error) {
	return func(ctx context.Context, s *steps.Step) (reply, error) {
		r := a.ask(name, s)
		if r.Thinks {
			s.Reasoning(lane + ": hm " + r.Words[0])
		}
		s.Text(lane + ": ")
		for _, word := range r.Words {
			if err := sleep.For(ctx, r.Duration); err != nil {
				return r, err
			}
			s.Text(word)
		}
		if mayCall {
			for i, kind := range r.Calls {
				s.ToolCall(callID(r, i), kind, r.Words)
			}
			s.Emit(event.Event{Raw: fmt.Appendf(nil, `{"type":"STATE_SNAPSHOT","snapshot":%q}`, r.Words[0])})
		}
		return r, r.failure()
	}
}

func (r reply) failure() error {
	if r.Fails {
		return errors.New(r.Words[0])
	}
	return nil
}

func (a stepAgent) tool(ctx context.Context, kind, id string) (string, error) {
	name := "tool:" + id + "#1"
	plain := func(ctx context.Context, s *steps.Step) (string, error) {
		r := a.ask(name, s)
		return strings.Join(r.Words, ""), errors.Join(sleep.For(ctx, r.Duration), r.failure())
	}
	switch kind {
	case "once":
		return steps.Tool(ctx, id, plain, steps.NoRepeat)
	case "json":
		list, err := steps.Tool(ctx, id, func(ctx context.Context, s *steps.Step) ([]string, error) {
			text, err := plain(ctx, s)
			return strings.Fields(text), err
		})
		return strings.Join(list, "+"), err
	case "nested": // its steps have the same name as those of the agent and of other tools
		return steps.Tool(ctx, id, func(ctx context.Context, s *steps.Step) (string, error) {
			text, err := plain(ctx, s)
			for n := 1; n <= 2 && ctx.Err() == nil; n++ {
				r, failure := steps.Do(ctx, "model", a.model(fmt.Sprint(name, "/model#", n), id, false))
				text += fmt.Sprint(r.Words, failure)
			}
			return text, err
		})
	}
	return steps.Tool(ctx, id, plain)
}
