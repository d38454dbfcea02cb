package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func chat(ctx context.Context, run event.Run) error {
	history, err := steps.History(ctx)
	if err != nil {
		return err
	}
	var messages []message
	for _, m := range history.Messages {
		messages = append(messages, message{m.Role, m.Content})
	}
	runTool := func(id, name string, options ...steps.Option) error {
		result, err := steps.Tool(ctx, id, tool(name, run.ThreadID), options...)
		if errors.Is(err, steps.ErrInterrupted) {
			result, err = `{"status":"interrupted","reason":"host_lost"}`, nil
		}
		if !slices.ContainsFunc(history.Messages, func(m client.Message) bool { return m.ToolCallID == id }) {
			messages = append(messages, message{"tool", result})
		}
		return err
	}
	// An interrupt of this agent has the id of its call.
	if id := gjson.GetBytes(history.Input, "resume.0.interruptId"); id.Exists() {
		err = runTool(id.Str, "refund")
	}
	for err == nil {
		var r reply
		r, err = steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (reply, error) { return callModel(ctx, s, messages) })
		messages = append(messages, message{"assistant", r.Text})
		switch r.Tool {
		case "":
			return err
		case "refund":
			return steps.Interrupt(ctx, steps.Question{ID: r.CallID, Reason: "approval", ToolCallID: r.CallID})
		case "email":
			err = runTool(r.CallID, r.Tool, steps.NoRepeat)
		default:
			err = runTool(r.CallID, r.Tool)
		}
	}
	return err
}

func job(ctx context.Context, run event.Run) error {
	var received []any
	for _, name := range []string{"pack a", "pack b"} {
		parcel, err := steps.Do(ctx, name, tool("pack", run.ThreadID))
		if err != nil {
			return err
		}
		received = append(received, parcel)
	}
	_, err := steps.Do(ctx, "reserve", func(ctx context.Context, s *steps.Step) (any, error) {
		mark, err := tool("reserve", run.ThreadID)(ctx, s)
		return nil, errors.Join(errors.New(mark), err)
	})
	failure, ok := errors.AsType[*steps.Error](err)
	if !ok {
		return err
	}
	result, err := wait(ctx, run)
	if err != nil {
		return err
	}
	_, err = steps.Do(ctx, "ship", tool("ship", run.ThreadID, received, failure.Cause.Message, result))
	return err
}

func wait(ctx context.Context, run event.Run) (result any, err error) {
	history, err := steps.History(ctx)
	switch gjson.GetBytes(history.Input, "waitsFor").Str {
	case "time":
		return nil, steps.Sleep(ctx, "rest", 8*time.Second)
	case "message":
		return steps.Inbox(ctx, "news", 8*time.Second)
	case "child":
		return steps.Call[string](ctx, "label", steps.Child{Agent: "go-child", Input: map[string]any{"thread": run.ThreadID}})
	}
	return nil, err
}

func child(ctx context.Context, _ event.Run) error {
	history, err := steps.History(ctx)
	if err != nil {
		return err
	}
	label, err := steps.Do(ctx, "label", tool("label", event.ThreadID(gjson.GetBytes(history.Input, "thread").Str)))
	if err != nil {
		return err
	}
	return steps.Return(ctx, label)
}
