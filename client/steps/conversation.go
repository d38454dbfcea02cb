package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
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
}

// History reads the conversation for the agent that got ctx. It waits while the cluster cannot be reached. The
// credential needs the verb read on the thread.
func History(ctx context.Context) (c Conversation, err error) {
	s, err := scopeOf(ctx)
	if err != nil {
		return c, err
	}
	h := s.execution.handle
	err = s.execution.writer.retry(func(ctx context.Context) error {
		c, err = readConversation(ctx, h.Client(), h.Run())
		return err
	})
	return c, err
}

func readConversation(ctx context.Context, c *client.Client, run event.Run) (Conversation, error) {
	fresh := client.Read{Linearizable: true}
	branch, err := c.Branch(ctx, run.RunID, client.View{At: new(event.Offset(1)), Read: fresh})
	if err != nil {
		return Conversation{}, err
	}
	thread, err := c.Thread(ctx, run.ThreadID, client.ThreadQuery{Limit: 1, Messages: new(0), Read: fresh})
	if err != nil {
		return Conversation{}, err
	}
	page, err := c.Events(ctx, run.RunID, client.EventsQuery{Limit: 1, Read: fresh})
	if err != nil {
		return Conversation{}, err
	}
	var started struct{ Input json.RawMessage }
	if len(page.Records) > 0 {
		err = json.Unmarshal(page.Records[0].Raw, &started)
	}
	asked := slices.DeleteFunc(thread.Interrupts, func(i event.Interrupt) bool { return !slices.Contains(branch.RunIDs, i.RunID) })
	return Conversation{branch.Messages, asked, started.Input}, err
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
