package main

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

const (
	instructions = "You help the customers of a shop."
	maxAnswers   = 10 // in one run
)

// model is what differs between providers.
type model interface {
	format() string
	// ask streams one reply to the step.
	ask(context.Context, *steps.Step, client.Prompt) (answer, error)
	// report returns the message with the result of a call.
	report(call, result) (json.RawMessage, error)
}

// answer is the result of a step, so its fields are exported.
type answer struct {
	Message json.RawMessage // for the next request
	Calls   []call
}

// chat executes one run. Each host calls it from its start.
func chat(ctx context.Context, run event.Run, m model) error {
	if err := followDecisions(ctx, run); err != nil {
		return err
	}
	prompt, err := steps.Prompt(ctx, m.format(), steps.PromptOptions{})
	if err != nil {
		return err
	}
	for range maxAnswers {
		a, err := steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (answer, error) {
			return m.ask(ctx, s, prompt)
		})
		if err != nil || len(a.Calls) == 0 {
			return err
		}
		results, err := runOrAsk(ctx, run, m, a.Calls)
		if err != nil || len(results) < len(a.Calls) {
			return err // after a question, the next run continues
		}
		prompt.Messages = append(append(prompt.Messages, a.Message), results...)
	}
	return errors.New("the model keeps calling tools")
}

// runOrAsk returns the results of the calls that need no approval.
func runOrAsk(ctx context.Context, run event.Run, m model, calls []call) (results []json.RawMessage, _ error) {
	for _, c := range calls {
		if toolOf(c).needsApproval {
			id := string(run.RunID) + "/" + c.ID // some providers repeat the ids of calls
			q := steps.Question{ID: id, ToolCallID: c.ID, Message: c.Name + " " + c.Arguments, Expects: "approval"}
			if err := steps.Interrupt(ctx, q); err != nil {
				return nil, err
			}
			continue
		}
		r, err := runTool(ctx, c, toolOf(c))
		if err != nil {
			return nil, err
		}
		message, err := m.report(c, r)
		if err != nil {
			return nil, err
		}
		results = append(results, message)
	}
	return results, nil
}
