package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file lets an agent call another one as a child run ([Call]), and lets the child give a result back ([Return]). A call is a
// step: it stores its start record (begin), creates the child, waits for its end, and stores the child's result as its outcome.

// Child describes the run that [Call] or [Defer] creates.
type Child struct {
	// Input is its RunAgentInput. It is encoded with encoding/json, and must be an object or nil.
	Input any
	// Agent lets only hosts with this name get the run. The child does not inherit the name of its parent.
	Agent event.AgentName
	// Limit lets the run wait while Limit.Max runs with the same key have a host.
	Limit *event.Limit
	// Timeout ends the child this long after the call, also while it waits for a host or a decision. The call then fails with
	// [ErrTimeout]. It can be from 1 ms to 400 days, and 0 means none. Unlike a deadline of ctx, it needs no host.
	Timeout time.Duration
	// Metadata labels the child for filters and for its agent. It is encoded like Input. [Defer] does not take it.
	Metadata any
}

// Call is a step that creates a child run, once, and returns the value that the child's agent gives to [Return]. If the
// child does not complete, the result is an [*Error] with its RunID and its Cause. If the child ends with an interrupt, Call waits
// for the run that resumes it.
//
// The child has its own thread. A cancel of this run cancels the child. The end of ctx or of the agent does not.
func Call[T any](ctx context.Context, name string, child Child) (T, error) {
	call, err := child.newCall(name)
	if err != nil {
		return *new(T), err
	}
	t, err := nextStepCall(ctx, name)
	if err != nil {
		return *new(T), err
	}
	t.timeout = child.Timeout
	return performWait[T](ctx, t, func(ctx context.Context, t stepCall, begin record) (record, error) {
		if ctx.Err() != nil {
			// The caller has given up already. Create no child, and store only the start record.
			return record{}, cmp.Or(t.beginWait(begin, noTime), ctx.Err())
		}
		state, err := t.createChild(begin, call)
		if err != nil {
			return record{}, err
		}
		// park blocks until the child has ended. w.call then has its final state. settle tells the watcher of all waits
		// that this step has stored its outcome, or has given up.
		w := &wait{key: t.key, call: state}
		defer w.settle()
		if err := t.park(ctx, w); err != nil {
			return record{}, err
		}
		if c := w.call; c.Error != "" {
			return t.storeOutcome(record{Error: &c.Error, Cause: c.Cause, Code: c.Code, RunID: c.RunID})
		}
		return t.storeOutcome(record{Value: w.call.Value})
	})
}

// newCall returns the request for a child, without its key and its timeout.
func (child Child) newCall(name string) (client.NewCall, error) {
	input, badInput := objectOf(child.Input, "the input of the call "+name)
	metadata, badMetadata := objectOf(child.Metadata, "the metadata of the call "+name)
	return client.NewCall{Input: input, Agent: child.Agent, Limit: child.Limit, Metadata: metadata}, cmp.Or(badInput, badMetadata)
}

// objectOf encodes a value that must be a JSON object. It returns nil for null.
func objectOf(value any, what string) (json.RawMessage, error) {
	raw, err := rawjson.Marshal(value)
	switch {
	case err != nil:
		return nil, fmt.Errorf("steps: %s: %w", what, err)
	case string(raw) == "null":
		return nil, nil
	case raw[0] != '{':
		return nil, fmt.Errorf("steps: %s must be a JSON object", what)
	}
	return raw, nil
}

// createChild stores the start record, and creates its child unless that exists. If the cluster does not create the child, the
// returned state has the reason. An error means that this host's work on the run has stopped, as after a cancel.
func (t stepCall) createChild(begin record, call client.NewCall) (event.Call, error) {
	x := t.outer.execution
	call.Key, call.TimeoutMs = t.key, t.timeoutMs()
	if err := t.outer.stopped(); err != nil {
		return event.Call{}, err
	}
	c := &newChild{step: t, begin: begin, call: call}
	err := x.childBatcher.create(c, maxCalls, sendCalls)
	return c.state, err
}

// Return sets the result of a run. The parent of a child gets it from [Call], and with Config.Result all readers do. The
// value is stored with the end of the run, if the agent then returns nil. So an agent can end like this:
//
//	return steps.Return(ctx, result)
//
// Only the agent itself may call Return, and not the function of a step, because a new host can skip that function.
func Return(ctx context.Context, value any) error {
	s, err := scopeOf(ctx)
	if err != nil {
		return err
	}
	if s.parent != nil {
		return errors.New("steps: Return cannot be called inside a step")
	}
	s.execution.dropsResult.Store(value != nil && !s.execution.config.Result)
	if s.execution.handle.Run().CallerRunID == "" && !s.execution.config.Result {
		// The run is no child, and its result is not published, so nobody could read the value.
		return nil
	}
	raw, err := rawjson.Marshal(value)
	if err != nil {
		return fmt.Errorf("steps: the result cannot be stored as JSON: %w", err)
	}
	s.execution.returned.Store(new(json.RawMessage(raw)))
	return nil
}
