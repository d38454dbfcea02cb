// Command go-host is the agent of ../js-host.js in Go; see ../go.test.js.
//
//	go-host RUN HANG SERVER...
//
// It prints a line for each step that begins, and hangs in the step that HANG names. SIGTERM releases the run.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	c, err := client.New(client.Config{Servers: os.Args[3:], RetryFor: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	h, err := c.Takeover(ctx, event.RunID(os.Args[1]), client.Takeover{Holder: event.HolderID("go-" + rand.Text()), LeaseMs: 2000, Wait: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	if err := (steps.Config{MaxTakeovers: 1}).Run(ctx, h, agent); err != nil && !errors.Is(err, client.ErrReleased) {
		log.Fatal(err)
	}
}

// work is the beginning of each step. It returns a word that no other attempt has.
func work(ctx context.Context, s *steps.Step, name string) (string, error) {
	word := name + "-é😀-" + rand.Text()
	if name == "plan" || name == "answer" {
		s.Reasoning(word)
		s.Text(word)
	}
	err := json.NewEncoder(os.Stdout).Encode(map[string]any{"name": name, "key": s.Key, "attempt": s.Attempt, "word": word})
	if name == os.Args[2] {
		<-ctx.Done()
		return "", ctx.Err()
	}
	return word, err
}

type words struct {
	Words []string `json:"words"`
}

func agent(ctx context.Context) error {
	var seen []string
	see := func(text string, err error) error {
		if failed, ok := errors.AsType[*steps.Error](err); ok {
			text, err = failed.Text, nil
		}
		seen = append(seen, text)
		return err
	}
	if err := see(steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (string, error) {
		for _, id := range []string{"a/#%", "b", "c", "d"} {
			s.ToolCall(id, "f", map[string]string{"id": id})
		}
		word, err := work(ctx, s, "plan")
		return word, errors.Join(err, steps.Interrupt(ctx, steps.Question{ID: "ok", Message: word}))
	})); err != nil {
		return err
	}
	if err := see(steps.Tool(ctx, "a/#%", func(ctx context.Context, s *steps.Step) (string, error) { return work(ctx, s, "text") })); err != nil {
		return err
	}
	nested, err := steps.Tool(ctx, "b", func(ctx context.Context, s *steps.Step) (words, error) {
		inner, err := steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (string, error) { return work(ctx, s, "inner") })
		if err != nil {
			return words{}, err
		}
		outer, err := work(ctx, s, "outer")
		return words{[]string{inner, outer}}, err
	})
	if err != nil {
		return err
	}
	seen = append(seen, nested.Words...)
	if err := see(steps.Tool(ctx, "c", func(ctx context.Context, s *steps.Step) (string, error) {
		word, _ := work(ctx, s, "failing")
		return "", errors.New("Error: " + word) // as JavaScript writes it
	})); err != nil {
		return err
	}
	if err := see(steps.Tool(ctx, "d", func(ctx context.Context, s *steps.Step) (string, error) { return work(ctx, s, "once") }, steps.NoRepeat)); err != nil {
		return err
	}
	_, err = steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (string, error) {
		snapshot, err := json.Marshal(map[string]any{"type": "STATE_SNAPSHOT", "snapshot": seen})
		if err != nil {
			return "", err
		}
		s.Emit(event.Event{Raw: snapshot})
		return work(ctx, s, "answer")
	})
	return err
}
