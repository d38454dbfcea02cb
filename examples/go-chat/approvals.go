package main

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// followDecisions runs or denies the calls about which the user has just decided.
func followDecisions(ctx context.Context, run event.Run) error {
	history, err := steps.History(ctx)
	if err != nil {
		return err
	}
	open := openCalls(history.Messages)
	for _, q := range history.Interrupts {
		var asked steps.Question
		if err := json.Unmarshal(q.Interrupt, &asked); err != nil {
			return err
		}
		c, isOpen := open[asked.ToolCallID]
		if !isOpen || q.ByRunID != run.RunID {
			continue
		}
		t := failing("the user has denied this call")
		var decision struct {
			Approved   bool
			EditedArgs any
		}
		if q.ToolCall != nil && json.Unmarshal(q.Response, &decision) == nil && decision.Approved {
			if decision.EditedArgs != nil {
				return errors.New("this agent applies no edits") // the interrupt reopens
			}
			c = call{asked.ToolCallID, q.ToolCall.Name, q.ToolCall.Arguments} // as the user saw it
			t = toolOf(c)
		}
		if _, err := runTool(ctx, c, t); err != nil {
			return err
		}
	}
	return nil
}

// openCalls returns the calls without a result, by their ids.
func openCalls(messages []client.Message) map[string]call {
	open := map[string]call{}
	for _, m := range messages {
		for _, c := range m.ToolCalls {
			open[c.ID] = call{c.ID, c.Function.Name, c.Function.Arguments}
		}
		delete(open, m.ToolCallID)
	}
	return open
}
