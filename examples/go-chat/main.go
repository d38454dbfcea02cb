package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

const agentName = "shop"

var errUsage = errors.New("usage: go-chat openai MODEL | anthropic MODEL | talk THREAD")

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errUsage
	}
	c, err := client.New(client.Config{Servers: strings.Split(cmp.Or(os.Getenv("RUNLOG_SERVER"), "http://127.0.0.1:4437"), ",")})
	if err != nil {
		return err
	}
	switch args[0] {
	case "openai":
		return serve(ctx, c, newOpenAI(args[1]))
	case "anthropic":
		return serve(ctx, c, newAnthropic(args[1]))
	case "talk":
		return talk(ctx, c, event.ThreadID(args[1]), os.Stdin, os.Stdout)
	}
	return errUsage
}

// serve executes runs until a signal comes. The short lease lets you see a takeover soon.
func serve(ctx context.Context, c *client.Client, m model) error {
	term, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	host := steps.Host{Agent: agentName, LeaseMs: 3000, Drain: term.Done()}
	return host.Serve(ctx, c, func(ctx context.Context, run event.Run) error { return chat(ctx, run, m) })
}
