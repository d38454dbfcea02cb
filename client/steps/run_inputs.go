package steps

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
)

// A run that resumes an interrupt has an input of its own, often only the decisions. This file gives an agent the input with
// which its work began.

// FirstInput returns the RunAgentInput of the run that began the work, through any chain of interrupts and retries. Whoever
// resumes an interrupt cannot change it. It is {} if that run had none. If somebody has deleted that run, the error is
// [client.ErrNoFirstInput].
func FirstInput(ctx context.Context) (input json.RawMessage, err error) {
	s, err := scopeOf(ctx)
	if err != nil {
		return nil, err
	}
	x := s.execution
	// A host releases a run in which no step works. To prevent that, count the read as an open step without a name. If enter
	// fails, for example because the agent has returned, the read goes on without this protection.
	if x.openSteps.enter(s, "") == nil {
		defer x.openSteps.exit(s, "")
	}
	if !x.resumesInterrupt {
		if input, err = inputOf(ctx); input == nil && err == nil {
			input = json.RawMessage("{}")
		}
		return input, err
	}
	err = x.writer.retry(func(ctx context.Context) (err error) {
		input, err = x.handle.Client().FirstInput(ctx, x.handle.Run().RunID)
		return err
	})
	return input, err
}

// typedAgentInput returns the input of a [TypedAgent]. If the run resumes an interrupt, its input gains the fields of the
// first input that it lacks.
func typedAgentInput(ctx context.Context) (json.RawMessage, error) {
	own, err := inputOf(ctx)
	if err != nil || !hasResume(own) {
		return own, err
	}
	first, err := FirstInput(ctx)
	// Go on without the first input, because the resuming run may have repeated its fields.
	if errors.Is(err, client.ErrNoFirstInput) {
		s, _ := scopeOf(ctx) // inputOf has found it
		s.execution.logger.Warn("runlog: an agent gets only the fields of a decision", "error", err)
		return own, nil
	}
	// Join the raw JSON fields of both inputs, so that their values keep their bytes. The first run's messages are never copied.
	var all []string
	resuming := gjson.ParseBytes(own)
	given := resuming.Map()
	for name, value := range gjson.ParseBytes(first).ForEach {
		if name.Str != "messages" && !given[name.Str].Exists() {
			all = append(all, name.Raw+":"+value.Raw)
		}
	}
	// The fields of the resuming run come last. So they also win over a name that differs only in case, which the decoder
	// takes for the same field.
	for name, value := range resuming.ForEach {
		all = append(all, name.Raw+":"+value.Raw)
	}
	return json.RawMessage("{" + strings.Join(all, ",") + "}"), err // any other error of FirstInput is returned here
}

// inputOf returns the RunAgentInput of the run of ctx, or nil.
func inputOf(ctx context.Context) (input json.RawMessage, err error) {
	s, err := scopeOf(ctx)
	if err != nil {
		return nil, err
	}
	x := s.execution
	if x.claimed != nil && x.claimed.Input != nil {
		return x.claimed.Input, nil
	}
	err = x.writer.retry(func(ctx context.Context) (err error) {
		input, err = readInput(ctx, x.handle.Client(), firstRun(x.handle.Run()))
		return err
	})
	return input, err
}
