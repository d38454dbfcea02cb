package main

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// serve calls Serve in the background, and returns the function that drains it.
func serve(j job, o serveOptions) (drain func(within time.Duration)) {
	ctx, stop := context.WithCancel(context.Background())
	draining := make(chan struct{})
	host := steps.Host{
		// The suite names the time of a drain only when it begins. So ctx ends the drain.
		MaxTakeovers: o.MaxTakeovers, Drain: draining, DrainWithin: time.Hour, Result: o.Result,
		Agent: event.AgentName(o.Agent), Prefix: o.Prefix, Concurrency: o.Concurrency, LeaseMs: o.LeaseMs,
	}
	if limits := o.Summarize; limits != nil {
		host.Summarize = &steps.Summarize{AboveChars: limits.AboveChars, KeepChars: limits.KeepChars, Write: j.summary}
	}
	go func() {
		defer stop()
		if err := host.Serve(ctx, connect(), o.runProgram); err != nil {
			j.tell("done", details{"status": "broken", "error": err.Error()})
			return
		}
		j.tell("done", details{"status": "served"})
	}()
	return func(within time.Duration) {
		close(draining)
		time.AfterFunc(within, stop)
		j.tell("draining", details{})
	}
}

func (j job) summary(ctx context.Context, messages []client.Message, s *steps.Step) (string, error) {
	j.tell("history", details{"messages": messages})
	word, err := j.ask(ctx, "began", details{"label": "summary"})
	if err != nil {
		return "", err
	}
	s.Text(word)
	s.Usage(steps.Usage{InputTokens: 7})
	verdict, err := j.ask(ctx, "gate", details{"label": "summary"})
	switch verdict {
	case "fail":
		return "", errors.New(word)
	case "empty":
		return " ", nil
	}
	return word, err
}

// runProgram performs the program in the input of a run.
func (o serveOptions) runProgram(ctx context.Context, run event.Run) error {
	if o.Declared {
		return steps.TypedAgent[json.RawMessage, any](o.Agent).Agent(func(ctx context.Context, run event.Run, input json.RawMessage) (any, error) {
			return nil, o.perform(ctx, run, input)
		})(ctx, run)
	}
	history, err := steps.History(ctx)
	if err != nil {
		return err
	}
	return o.perform(ctx, run, history.Input)
}

// inputKey is the key of the agent's input in its context.
type inputKey struct{}

func (o serveOptions) perform(ctx context.Context, run event.Run, raw json.RawMessage) error {
	var input struct {
		ForwardedProps struct {
			Job      job
			Program  []instruction
			Versions map[string][]instruction
		}
	}
	if err := json.Unmarshal(raw, &input); err != nil {
		return err
	}
	work := input.ForwardedProps
	if program, ok := work.Versions[o.Version]; ok {
		work.Program = program
	}
	work.Job.tell("called", details{"epoch": run.Epoch, "callerStatus": run.CallerStatus})
	return work.Job.perform(context.WithValue(ctx, inputKey{}, raw), work.Program)
}
