package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// Conversation is what came before the agent's work.
type Conversation struct {
	// Messages are those of the run's branch, up to the run's question. They have no answers that the user has
	// replaced, and nothing that a host of this run has written.
	Messages []client.Message
	// Interrupts are the questions of the earlier runs of the branch, with their answers.
	Interrupts []event.Interrupt
	// Input is the RunAgentInput with which the run was created. It is nil if there was none.
	Input json.RawMessage
	// CutOff has the ids of the calls without a result whose tools an earlier run has begun after an approval. That run
	// was lost. Call [Tool] for each of them: it stores the result "interrupted", and does not run the tool.
	CutOff []string
}

// History reads the conversation for the agent that got ctx. It waits while the cluster cannot be reached. The
// credential needs the verb read on the thread.
//
// If the run with an approval fails, is cancelled or is lost, the user is asked again. History then reads the step
// records of that run, which needs the verb write on it. After that, [Tool] does not run the tools of that run again.
// So call History outside of steps, where each host calls it.
func History(ctx context.Context) (c Conversation, err error) {
	s, err := scopeOf(ctx)
	if err != nil {
		return c, err
	}
	h := s.execution.handle
	err = s.execution.writer.retry(func(ctx context.Context) error {
		var runIDs []event.RunID
		if c, runIDs, err = readConversation(ctx, h.Client(), h.Run()); err != nil {
			return err
		}
		tools, err := readEarlierTools(ctx, h.Client(), h.Run(), runIDs, c)
		if err != nil {
			return err
		}
		s.execution.earlier.set(tools)
		for _, callID := range slices.Sorted(maps.Keys(tools)) {
			if !tools[callID].answered {
				c.CutOff = append(c.CutOff, callID)
			}
		}
		return nil
	})
	return c, err
}

// readConversation also returns the runs of the branch, oldest first.
func readConversation(ctx context.Context, c *client.Client, run event.Run) (Conversation, []event.RunID, error) {
	fresh := client.Read{Linearizable: true}
	branch, err := c.Branch(ctx, run.RunID, client.View{At: new(event.Offset(1)), Read: fresh})
	if err != nil {
		return Conversation{}, nil, err
	}
	thread, err := c.Thread(ctx, run.ThreadID, client.ThreadQuery{Limit: 1, Messages: new(0), Read: fresh})
	if err != nil {
		return Conversation{}, nil, err
	}
	page, err := c.Events(ctx, run.RunID, client.EventsQuery{Limit: 1, Read: fresh})
	if err != nil {
		return Conversation{}, nil, err
	}
	var started struct{ Input json.RawMessage }
	if len(page.Records) > 0 {
		err = json.Unmarshal(page.Records[0].Raw, &started)
	}
	asked := slices.DeleteFunc(thread.Interrupts, func(i event.Interrupt) bool { return !slices.Contains(branch.RunIDs, i.RunID) })
	return Conversation{Messages: branch.Messages, Interrupts: asked, Input: started.Input}, branch.RunIDs, err
}

// Question is something that the agent asks the user: an interrupt of AG-UI.
type Question struct {
	ID         string `json:"id"`     // required
	Reason     string `json:"reason"` // empty means "input_required"
	Message    string `json:"message,omitempty"`
	ToolCallID string `json:"toolCallId,omitempty"` // the call that needs an approval
}

// Interrupt makes the run end with the status waiting when the agent has returned. It does not stop the agent. The
// next run of the thread finds the answer in its [History].
func Interrupt(ctx context.Context, q Question) error {
	s, err := scopeOf(ctx)
	if err != nil {
		return err
	}
	if q.ID == "" {
		return errors.New("steps: an interrupt needs an id")
	}
	if err := s.execution.enter(); err != nil {
		return err
	}
	defer s.execution.exit()
	q.Reason = cmp.Or(q.Reason, "input_required")
	s.note(note{Interrupt: encode(q).Raw})
	return nil
}
