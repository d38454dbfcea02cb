package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

var errProgram = errors.New("the program fails")

func (j job) perform(ctx context.Context, program []instruction) error {
	for _, it := range program {
		if err := j.do(ctx, it); err != nil {
			return err
		}
	}
	return nil
}

func (j job) do(ctx context.Context, it instruction) (err error) {
	switch it.Op {
	case "step", "tool":
		return j.step(ctx, it)
	case "quick":
		value, err := steps.Do(ctx, it.Name, func(context.Context, *steps.Step) (any, error) { return it.value(it.Label), nil }, it.options()...)
		return j.report(it, value, err)
	case "nap":
		return j.report(it, nil, nap(ctx, it))
	case "inbox":
		inputs, err := steps.Inbox(ctx, it.Name, it.WaitMs.duration())
		return j.report(it, inputs, err)
	case "call":
		value, err := steps.Call[any](ctx, it.Name, it.child())
		return j.report(it, value, err)
	case "defer":
		return j.report(it, nil, steps.Defer(ctx, it.Name, it.child(), it.On...))
	case "usage":
		value, err := steps.UsageSoFar(ctx, it.Name)
		return j.report(it, value, err)
	case "return":
		return steps.Return(ctx, it.value(it.Value))
	case "native":
		return natives[it.Name](ctx, probe{j})
	case "pause":
		_, err = j.ask(ctx, "gate", details{"label": it.Label})
	case "sleep":
		time.Sleep(it.Ms.duration())
	case "parallel":
		return j.parallel(ctx, it)
	case "race":
		return j.race(ctx, it)
	case "changed":
		return j.change(ctx, it)
	case "ignore":
		_ = j.perform(ctx, it.Inner)
	case "try":
		return j.try(ctx, it)
	case "prompt":
		p, err := steps.Prompt(ctx, "openai", steps.PromptOptions{})
		j.tell("history", details{"messages": p.Messages})
		return err
	case "history":
		return j.history(ctx)
	case "approved":
		return j.approved(ctx)
	case "inputs":
		return j.inputs(ctx)
	case "fail":
		if it.Panics {
			panic(errProgram)
		}
		if it.Public != "" {
			return it.fail(errProgram.Error())
		}
		return errProgram
	}
	return err
}

// report tells the outcome of a step, and returns the error that the program does not catch.
func (j job) report(it instruction, value any, err error) error {
	got := details{"label": it.Label}
	failed, hasFailed := errors.AsType[*steps.Error](err)
	if hasFailed && failed.Code != "" {
		got["code"] = failed.Code
	}
	switch text, _ := value.(string); {
	case errors.Is(err, steps.ErrInterrupted):
		got["interrupted"] = true
	case hasFailed:
		got["error"], got["runId"], got["refusal"] = failed.Text, failed.RunID, errors.Is(err, errRefused)
		got["cause"] = details{"name": failed.Cause.Name, "message": failed.Cause.Message, "code": failed.Cause.Code, "status": failed.Cause.Status}.given()
		got = got.given()
	case err != nil:
		return err
	case len(text) > 100_000:
		got["value"] = details{"bytes": len(text)}
	default:
		got["value"] = value
	}
	if it.Op == "nap" {
		got["at"] = time.Now().UnixMilli()
	}
	j.tell("got", got)
	if it.Uncaught {
		return err
	}
	return nil
}

func nap(ctx context.Context, it instruction) error {
	if it.Until != 0 {
		return steps.SleepUntil(ctx, it.Name, time.UnixMilli(it.Until))
	}
	return steps.Sleep(ctx, it.Name, it.Ms.duration())
}

func (j job) step(ctx context.Context, it instruction) error {
	call := steps.Do[any]
	if it.Op == "tool" {
		call = steps.Tool[any]
	}
	fn := func(ctx context.Context, s *steps.Step) (any, error) { return j.work(ctx, it, s) }
	if it.Retry != nil {
		fn = steps.WithRetry(it.Retry.option(), fn)
	}
	value, err := call(ctx, it.Name, fn, it.options()...)
	return j.report(it, value, err)
}

func (j job) work(ctx context.Context, it instruction, s *steps.Step) (any, error) {
	heeded := ctx
	if it.Deaf {
		heeded = context.Background()
	}
	word, err := j.ask(heeded, "began", details{"label": it.Label, "key": s.Key, "attempt": s.Attempt})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(write(ctx, it, s, word), j.perform(ctx, it.Inner)); err != nil {
		return nil, err
	}
	verdict, err := j.ask(heeded, "gate", details{"label": it.Label})
	if err != nil {
		return nil, err
	}
	if it.Speaks {
		s.Text(".")
	}
	if it.Deaf {
		j.tell("note", details{"label": it.Label})
	}
	switch {
	case it.Fails || verdict == "fail":
		return nil, it.fail(word)
	case it.JSON:
		return details{"word": word}, nil
	}
	return word, nil
}

// write adds to the run what a step has before its inner steps.
func write(ctx context.Context, it instruction, s *steps.Step, word string) error {
	if it.Tokens > 0 {
		s.Usage(steps.Usage{Provider: "p", Model: "m", InputTokens: it.Tokens, OutputTokens: 1, CachedInputTokens: 2})
	}
	for _, length := range it.Progress {
		s.Progress("data-progress", strings.Repeat("x", length))
	}
	if it.Thinks {
		s.Reasoning(word)
	}
	if it.Speaks {
		s.Text(word)
	}
	for _, id := range it.Calls {
		s.ToolCall(id, "f", details{"word": word})
	}
	s.Emit(event.Event{Raw: encode(details{"type": "CUSTOM", "name": it.Label, "value": word})})
	if !it.Asks {
		return nil
	}
	q := steps.Question{ID: it.Label, Message: word, NeedsWrite: it.Needs != "", Expects: it.Expects}
	if it.ExpiresMs != 0 {
		q.ExpiresAt = time.Now().Add(it.ExpiresMs.duration())
	}
	return steps.Interrupt(ctx, q)
}

func (j job) parallel(ctx context.Context, it instruction) (first error) {
	cancel := func() {}
	if it.Cancels {
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
	}
	ended := make(chan error, len(it.Branches))
	for _, branch := range it.Branches {
		go func() {
			var err error
			defer func() { ended <- err }()
			err = j.perform(ctx, branch)
		}()
	}
	for range it.Branches {
		if err := <-ended; err != nil && first == nil {
			if it.Eager && !it.Cancels {
				return err
			}
			first = err
			cancel()
		}
	}
	return first
}

// race cancels only waits: in Go, another step whose context ends has failed. Those losers end with the run.
func (j job) race(ctx context.Context, it instruction) error {
	waitCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	var waits sync.WaitGroup
	errs, ended := make([]error, len(it.Branches)), make(chan int, len(it.Branches))
	for i, branch := range it.Branches {
		racer := func(ctx context.Context) {
			errs[i] = j.do(ctx, branch[0])
			ended <- i
		}
		if op := branch[0].Op; it.Cancels && (op == "nap" || op == "inbox" || op == "call") {
			waits.Go(func() { racer(waitCtx) })
		} else {
			go racer(ctx)
		}
	}
	winner := <-ended
	cancel()
	waits.Wait()
	if errs[winner] != nil {
		return errs[winner]
	}
	j.tell("chose", details{"label": it.Label, "branch": winner})
	return j.perform(ctx, it.Branches[winner][1:])
}

func (j job) try(ctx context.Context, it instruction) error {
	failed := j.perform(ctx, it.Inner)
	if _, ok := errors.AsType[*steps.Error](failed); !ok {
		return failed
	}
	if err := j.perform(ctx, it.Catch); err != nil || !it.Rethrows {
		return err
	}
	if it.Public != "" {
		return &steps.PublicError{Code: it.Public, Message: "the program gives up", Err: failed}
	}
	if it.Wraps {
		return fmt.Errorf("the program fails: %w", failed)
	}
	return failed
}

func (j job) change(ctx context.Context, it instruction) error {
	isNew, err := steps.Changed(ctx, it.Name)
	if err != nil {
		return err
	}
	branch := 1
	if isNew {
		branch = 0
	}
	j.tell("chose", details{"label": it.Label, "branch": branch})
	return j.perform(ctx, it.Branches[branch])
}

func (j job) history(ctx context.Context) error {
	c, err := steps.History(ctx)
	if err != nil {
		return err
	}
	var messages []json.RawMessage
	for _, m := range c.Messages {
		messages = append(messages, m.Raw)
	}
	j.tell("history", details{"messages": messages})
	return nil
}

func (j job) approved(ctx context.Context) error {
	c, err := steps.History(ctx)
	if err != nil {
		return err
	}
	calls := []any{}
	for _, i := range c.Interrupts {
		if i.ToolCall != nil {
			calls = append(calls, i.ToolCall)
		}
	}
	j.tell("got", details{"label": "approved", "value": calls})
	return nil
}

func (j job) inputs(ctx context.Context) error {
	first, err := steps.FirstInput(ctx)
	if err != nil && !errors.Is(err, client.ErrNoFirstInput) {
		return err
	}
	j.tell("got", details{"label": "inputs", "value": []any{ctx.Value(inputKey{}), first}})
	return nil
}
