package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// askCmd is `runlog ask`. It creates a run with a user message, which waits for a host.
type askCmd struct {
	Text string `arg:"" help:"The user's message."`
	cli.Connection
	Thread      event.ThreadID  `help:"The thread. Default: a new one." placeholder:"ID"`
	Key         string          `type:"word" help:"Idempotency key. If you repeat the command with the same key, it creates no second run." env:"-" file:"-" placeholder:"TEXT"`
	Agent       event.AgentName `type:"word" help:"Only hosts of the agent with this name get the run." env:"-" file:"-" placeholder:"NAME"`
	OnBusy      string          `help:"What happens if the thread has open runs: enqueue waits for them, interrupt cancels them, reject fails, allow runs beside them. Default: ${default}." enum:"enqueue,interrupt,reject,allow" default:"enqueue" placeholder:"WHAT"`
	StartAt     cli.FutureFlag  `help:"The run waits until this time: a delay such as 90m or 7d, or a time such as 2026-01-31T14:00." placeholder:"TIME"`
	Limit       *limitFlag      `help:"The run waits while MAX runs with this KEY have a host." placeholder:"KEY=MAX"`
	RunTimeout  time.Duration   `help:"The run fails this long after its first host has got it. Default: never." env:"-" file:"-" placeholder:"DURATION"`
	Takeover    time.Duration   `help:"How long the ready run waits while no host is alive, before the cluster ends it. Default: ${default}." default:"1m" placeholder:"DURATION"`
	KeepWaiting bool            `help:"The run never ends as lost, however long no host is alive. This overrides --takeover." env:"-" file:"-"`
	Priority    event.Priority  `help:"The order among the ready runs of its tenant: high, normal or low." enum:",high,normal,low" default:"" env:"-" file:"-" placeholder:"WORD"`
	Output      string          `short:"o" enum:"text,json" default:"text" help:"text: the run's id. json: the run."`
}

// Run creates the run. Only its id goes to standard output, so that a script can pass it to another command.
func (c *askCmd) Run(ctx context.Context, t *cli.Terminal) error {
	switch {
	case strings.TrimSpace(c.Text) == "":
		return cli.UsageError("the message is empty")
	case !utf8.ValidString(c.Text):
		return cli.UsageError("the message is not UTF-8")
	case c.Takeover <= 0:
		return cli.UsageError("--takeover must be positive")
	case c.RunTimeout != 0 && c.RunTimeout < time.Millisecond:
		return cli.UsageError("--run-timeout must be at least 1ms")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	n, err := c.newRun()
	if err != nil {
		return err
	}
	run, err := cl.CreateRun(ctx, n)
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		return fmt.Errorf("%w. To be sure, repeat the command with --key %s", err, n.IdempotencyKey)
	case err != nil:
		return err
	case c.Output == "json":
		return cli.PrintJSONLine(t.Out, run)
	}
	fmt.Fprintln(t.Out, cli.OneLine(string(run.RunID)))
	if run.Wait != nil {
		fmt.Fprintln(t.Err, "the run", cli.Waits(run.Run))
	}
	return nil
}

func (c *askCmd) newRun() (client.NewRun, error) {
	if c.Thread == "" { // a new thread is not busy
		c.OnBusy = ""
	}
	// The message's id is derived from the idempotency key, so that a repeated command sends the same input.
	key := cmp.Or(c.Key, rand.Text())
	sum := sha256.Sum256([]byte(key))
	message := map[string]string{"id": "user-" + hex.EncodeToString(sum[:12]), "role": "user", "content": c.Text}
	input, err := rawjson.Marshal(map[string]any{"messages": []any{message}})
	return client.NewRun{
		ThreadID: c.Thread, Input: input, TakeoverMs: new(c.Takeover.Milliseconds()), IdempotencyKey: key,
		Agent: c.Agent, OnBusy: c.OnBusy, StartAt: event.Time(c.StartAt), Limit: (*event.Limit)(c.Limit), TimeoutMs: c.RunTimeout.Milliseconds(),
		KeepWaiting: c.KeepWaiting, Priority: c.Priority,
	}, err
}

// limitFlag is the limit of a run in a flag.
type limitFlag event.Limit

// UnmarshalText reads KEY=MAX. The key may contain "=".
func (l *limitFlag) UnmarshalText(text []byte) error {
	s := strings.TrimSpace(string(text))
	at := strings.LastIndexByte(s, '=')
	most, err := strconv.Atoi(s[at+1:])
	if at < 1 || err != nil || most < 1 {
		return errors.New("must be a key and a positive number, such as billing=3")
	}
	*l = limitFlag{Key: s[:at], Max: most}
	return nil
}
