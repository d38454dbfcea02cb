// Command steps is an agent that survives the death of its process. Kill it at any moment and start it again: it
// continues its run, and repeats no finished step.
//
//	steps RUN [SERVER...]
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 {
		log.Fatal("usage: steps RUN [SERVER...]")
	}
	servers := os.Args[2:]
	if len(servers) == 0 {
		servers = []string{"http://127.0.0.1:4437", "http://127.0.0.1:4438", "http://127.0.0.1:4439"}
	}
	if err := host(event.RunID(os.Args[1]), servers); err != nil {
		log.Fatal(err)
	}
}

// host starts the run, or takes it over when the lease of its last host has expired.
func host(id event.RunID, servers []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // releases the run
	defer stop()
	c, err := client.New(client.Config{Servers: servers})
	if err != nil {
		return err
	}
	holder := event.HolderID(fmt.Sprint("process-", os.Getpid()))
	h, err := c.Start(ctx, client.NewRun{RunID: id, Holder: holder, LeaseMs: 3000, TakeoverMs: new(int64(600_000))})
	if errors.Is(err, event.ErrLeaseHeld) {
		h, err = c.Takeover(ctx, id, client.Takeover{Holder: holder, LeaseMs: 3000, Wait: time.Minute})
	}
	if err != nil {
		return err
	}
	charge := func(euros int, key string) { log.Printf("tool: charges %d euros with the key %s", euros, key) }
	return steps.Run(ctx, h, shop{pick: rand.IntN, pause: 300 * time.Millisecond, charge: charge}.agent)
}

// shop has the parts of the agent that its crash test replaces.
type shop struct {
	pick   func(n int) int // a number below n
	pause  time.Duration   // after each word of the model
	charge func(euros int, key string)
}

// agent is called from its start on each host.
func (sh shop) agent(ctx context.Context) error {
	euros, err := steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (int, error) {
		euros := 10 + sh.pick(90)
		s.ToolCall("call-1", "charge", map[string]int{"euros": euros})
		return euros, sh.say(ctx, s, fmt.Sprintf("This costs %d euros.", euros))
	})
	if err != nil {
		return err
	}
	receipt, err := steps.Tool(ctx, "call-1", func(_ context.Context, s *steps.Step) (string, error) {
		sh.charge(euros, s.Key)
		return fmt.Sprint("receipt ", sh.pick(10_000)), nil
	})
	if err != nil {
		return err
	}
	_, err = steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (any, error) {
		return nil, sh.say(ctx, s, fmt.Sprintf("You have paid %d euros and got %s. Your order will arrive in %d days.", euros, receipt, 2+sh.pick(8)))
	})
	return err
}

// say streams a text like a slow model.
func (sh shop) say(ctx context.Context, s *steps.Step, text string) error {
	log.Printf("model: attempt %d", s.Attempt)
	for word := range strings.SplitAfterSeq(text, " ") {
		s.Text(word)
		select {
		case <-time.After(sh.pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
