package steps

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// TypedAgent is the name of an agent with the types of its input and its result. Declare it once for all programs that use
// the agent, and the compiler checks them:
//
//	const research = steps.TypedAgent[Topic, Report]("research")
//
// Both values travel as JSON, so the other side can use another language. In must be a struct or a map. The methods set the
// fields Agent and Input of their options, and reject options that have other values there.
type TypedAgent[In, Out any] event.AgentName

// Agent returns an agent that gives fn its input, and passes its result to [Return]. An input that does not fit fails the run
// before its first step.
//
// A run that resumes an interrupt usually has only the decisions as its input. So fn also gets the missing fields from the
// input of the first run, except messages. A field of the resuming run takes precedence, so whoever resumes can replace any
// value. Take amounts and recipients from [TypedAgent.FirstInput] instead. If the first run is deleted, the missing fields have
// their zero values, and the host logs a warning.
func (a TypedAgent[In, Out]) Agent(fn func(ctx context.Context, run event.Run, input In) (Out, error)) Agent {
	return func(ctx context.Context, run event.Run) error {
		var input In
		raw, err := typedAgentInput(ctx)
		if err != nil {
			return err
		}
		if err := a.decode("input", raw, &input); err != nil {
			return err
		}
		result, err := fn(ctx, run, input)
		if err != nil {
			return err
		}
		return Return(ctx, result)
	}
}

// FirstInput is [FirstInput] for a run of this agent.
func (a TypedAgent[In, Out]) FirstInput(ctx context.Context) (input In, err error) {
	raw, err := FirstInput(ctx)
	if err == nil {
		err = a.decode("first input", raw, &input)
	}
	return input, err
}

// Serve is [Host.Serve] for the runs of this agent. It sets h.Result, so all readers of a run can see its result. To avoid
// that, pass [TypedAgent.Agent] to Host.Serve.
func (a TypedAgent[In, Out]) Serve(ctx context.Context, c *client.Client, h Host, fn func(ctx context.Context, run event.Run, input In) (Out, error)) error {
	if err := a.setName(&h.Agent, false); err != nil {
		return err
	}
	h.Result = true
	return h.Serve(ctx, c, a.Agent(fn))
}

// CreateRun is [client.Client.CreateRun] for a run of this agent.
func (a TypedAgent[In, Out]) CreateRun(ctx context.Context, c *client.Client, input In, n client.NewRun) (client.CreatedRun, error) {
	if err := a.fill(&n.Agent, &n.Input, input); err != nil {
		return client.CreatedRun{}, err
	}
	return c.CreateRun(ctx, n)
}

// Result is [client.Client.Result] for a run of this agent. It rejects the run of another one.
func (a TypedAgent[In, Out]) Result(ctx context.Context, c *client.Client, id event.RunID) (result Out, err error) {
	run, err := c.Run(ctx, id, client.View{Linearizable: true})
	if err != nil {
		return result, err
	}
	if run.Agent != event.AgentName(a) {
		return result, fmt.Errorf("steps: run %s belongs to the agent %q, not to %q", id, run.Agent, a)
	}
	raw, err := c.Result(ctx, id)
	if err == nil {
		err = a.decode("result", raw, &result)
	}
	return result, err
}

// PutSchedule is [client.Client.PutSchedule] for runs of this agent.
func (a TypedAgent[In, Out]) PutSchedule(ctx context.Context, c *client.Client, id event.ScheduleID, input In, plan event.SchedulePlan, paused *bool) (event.Schedule, error) {
	if err := a.fill(&plan.Agent, &plan.Input, input); err != nil {
		return event.Schedule{}, err
	}
	return c.PutSchedule(ctx, id, plan, paused)
}

// Call is [Call] for a child of this agent.
func (a TypedAgent[In, Out]) Call(ctx context.Context, name string, input In, child Child) (Out, error) {
	if err := a.setName(&child.Agent, child.Input != nil); err != nil {
		return *new(Out), err
	}
	child.Input = input
	return Call[Out](ctx, name, child)
}

// Defer is [Defer] for a child of this agent.
func (a TypedAgent[In, Out]) Defer(ctx context.Context, name string, input In, child Child, on ...event.Status) error {
	if err := a.setName(&child.Agent, child.Input != nil); err != nil {
		return err
	}
	child.Input = input
	return Defer(ctx, name, child, on...)
}

// setName writes the agent's name into the field Agent of some options. It returns an error if the options name another agent,
// or have an input of their own (hasInput), because these values would be ignored.
func (a TypedAgent[In, Out]) setName(name *event.AgentName, hasInput bool) error {
	switch {
	case *name != "" && *name != event.AgentName(a):
		return fmt.Errorf("steps: the options for the agent %q name the agent %q", a, *name)
	case hasInput:
		return fmt.Errorf("steps: the input of the agent %q is an argument, so the options must not have one", a)
	}
	*name = event.AgentName(a)
	return nil
}

// fill is like setName, and also encodes input into raw, which is the field Input of the options.
func (a TypedAgent[In, Out]) fill(name *event.AgentName, raw *json.RawMessage, input In) (err error) {
	if err = a.setName(name, *raw != nil); err == nil {
		*raw, err = objectOf(input, "the input of "+string(a))
	}
	return err
}

// decode decodes an input or a result. It leaves the zero value if raw is nil. what is for the error's text.
func (a TypedAgent[In, Out]) decode(what string, raw json.RawMessage, into any) error {
	if raw == nil {
		return nil
	}
	if err := decodeResult(raw, into); err != nil {
		return fmt.Errorf("steps: the %s of %s: %w", what, a, err)
	}
	return nil
}
