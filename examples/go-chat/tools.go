package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client/steps"
)

type call struct{ ID, Name, Arguments string }

type result struct {
	text   string
	failed bool
}

type tool struct {
	name, description string
	needsApproval     bool
	run               func(order int, key string) (string, error)
}

// properties describes the arguments of all tools.
var properties = map[string]any{"order": map[string]any{"type": "integer"}}

var tools = []tool{
	{name: "look_up", description: "Returns the price of an order.", run: func(order int, _ string) (string, error) {
		fmt.Printf("looks up order %d\n", order)
		return "12 euros", nil
	}},
	{name: "refund", description: "Pays an order back.", needsApproval: true, run: func(order int, key string) (string, error) {
		fmt.Printf("refunds order %d with the key %s\n", order, key) // a payment service takes it as its idempotency key
		return "refunded", nil
	}},
}

func toolOf(c call) tool {
	for _, t := range tools {
		if t.name == c.Name {
			return t
		}
	}
	return failing("there is no such tool")
}

// failing returns a tool whose result is why. Readers would get a fixed text for any other type of error.
func failing(why string) tool {
	return tool{run: func(int, string) (string, error) { return "", &steps.PublicError{Message: why} }}
}

// runTool gives a call its result. A failure of the tool is a result, too. After an error, the agent must return.
func runTool(ctx context.Context, c call, t tool) (result, error) {
	text, err := steps.Tool(ctx, c.ID, func(_ context.Context, s *steps.Step) (string, error) {
		var arguments struct{ Order int }
		if err := json.Unmarshal([]byte(c.Arguments), &arguments); err != nil {
			return "", err
		}
		return t.run(arguments.Order, s.Key)
	})
	if failure, ok := errors.AsType[*steps.Error](err); ok {
		return result{text: failure.Text, failed: true}, nil
	}
	return result{text: text}, err
}
