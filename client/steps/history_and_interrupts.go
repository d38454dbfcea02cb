package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file gives an agent the conversation before its run ([History]) and the creator of the run ([CreatedBy]). It also
// lets the agent end its run with an interrupt ([Interrupt]).

// Conversation is what came before the agent's work.
type Conversation struct {
	// Messages are those of the run's branch, up to the user's message. They have no replies that the user has
	// replaced, and nothing that a host of this run has written.
	Messages []client.Message
	// Interrupts are those of the earlier runs of the branch, with their decisions. The field ToolCall is set only in those that
	// this run has resolved. Take the arguments of an approved call from there, because later runs can change Messages.
	Interrupts []event.Interrupt
	// Input is the RunAgentInput with which the run was created. It is nil if there was none.
	Input json.RawMessage
	// CutOff is empty, unless a host with an older version of this package has begun the run. Then it has the ids of
	// the calls to which that host has given the result "interrupted". [Tool] returns this result again.
	//
	// Deprecated: Use Messages, which has a result for each call whose tool must not run again.
	CutOff []string
}

// History reads the conversation for the agent that got ctx. It waits while the cluster cannot be reached. The
// credential needs the verb read on the thread. For a model, use [Prompt]: these messages can include instructions that a
// frontend has sent.
//
// If the run with an approval fails, is cancelled or is lost, the user is asked again. If the tool has finished in that
// run, Messages has its result, whatever the new decision is. So run or deny only the calls that have no result.
//
// If the run approves a call of another branch, the error is [ErrInterruptOutdated].
func History(ctx context.Context) (c Conversation, err error) {
	s, err := scopeOf(ctx)
	if err != nil {
		return c, err
	}
	x := s.execution
	// Count as an open step without a name, so that the run does not leave its host during the read.
	if x.openSteps.enter(s, "") == nil {
		defer x.openSteps.exit(s, "")
	}
	err = x.writer.retry(func(ctx context.Context) (err error) {
		c, err = readConversation(ctx, x.handle.Client(), x.handle.Run(), x.claimed, x.summarized)
		return err
	})
	if err != nil {
		return c, err
	}
	// An earlier run may have resumed the same interrupt, begun the approved tools, and then failed. Add the results of those
	// tools that the branch lacks (tool.Result). tool.Answered says that the branch has a result already.
	for _, tool := range x.earlier.tools {
		// own is what this run's records say about the tool's step. "#1" selects the first step with that name. An outcome
		// "interrupted" without a start record is from an older version of this package. Programs for that version take the
		// result from Tool, so the call goes into CutOff.
		own := x.journal.history(toolPrefix + escape(tool.ToolCallID) + "#1")
		if !tool.Answered && own.begins == 0 && own.outcome != nil && own.outcome.Interrupted {
			c.CutOff = append(c.CutOff, tool.ToolCallID)
		} else if tool.Result != nil {
			c.addResult(tool)
		}
	}
	slices.Sort(c.CutOff)
	return c, nil
}

// addResult puts the result of an earlier tool behind its call, and behind the results that follow the call.
func (c *Conversation) addResult(tool *earlierStep) {
	var result struct {
		MessageID         string
		Content, Metadata json.RawMessage
	}
	_ = json.Unmarshal(tool.Result, &result) // the node has made the event
	m := fields{"id": result.MessageID, "role": "tool", "toolCallId": tool.ToolCallID, "content": result.Content}
	if result.Metadata != nil {
		m["metadata"] = result.Metadata
	}
	var message client.Message
	_ = message.UnmarshalJSON(encode(m).Raw) // its fields have the right types
	for at, m := range slices.Backward(c.Messages) {
		if slices.ContainsFunc(m.ToolCalls, func(call client.MessageCall) bool { return call.ID == tool.ToolCallID }) {
			at++
			for at < len(c.Messages) && c.Messages[at].Role == "tool" {
				at++
			}
			c.Messages = slices.Insert(c.Messages, at, message)
			return
		}
	}
}

// readConversation reads the conversation before a run. The response to the host's claim (claimed) can already have the messages
// and the input, which saves reads. summarized is the conversation with summaries, if the host uses them. Both can be nil.
func readConversation(ctx context.Context, c *client.Client, run event.Run, claimed *client.ClaimedRun, summarized *client.Transcript) (Conversation, error) {
	fresh := client.Read{Linearizable: true}
	// This read is only for the thread's interrupts.
	thread, err := c.Thread(ctx, run.ThreadID, client.ThreadQuery{Limit: 1, Messages: new(0), Read: fresh})
	if err != nil {
		return Conversation{}, err
	}
	var messages []client.Message
	if summarized != nil {
		messages = summarized.Messages
	} else if claimed != nil {
		messages = claimed.Messages
	}
	// The usual case needs no further read: the messages and the input are known, and there are no interrupts. An input of {}
	// does not count, because a claim also has that for a run without an input.
	if claimed != nil && messages != nil && len(claimed.Input) > len("{}") && len(thread.Interrupts) == 0 {
		return Conversation{Messages: slices.Clone(messages), Input: claimed.Input}, nil
	}
	var branch client.SummarizedBranch
	if summarized != nil {
		branch, err = c.SummarizedBranch(ctx, summarized.RunID, client.SummaryQuery{View: client.View{At: &summarized.Offset, Read: fresh}})
	} else {
		// The offset 1 includes only RUN_STARTED, which has the user's message, and nothing that a host has written. A retry has
		// the conversation and the input of the run that has failed first (firstRun).
		branch.Branch, err = c.Branch(ctx, firstRun(run), client.View{At: new(event.Offset(1)), Read: fresh})
	}
	if err != nil {
		return Conversation{}, err
	}
	input, err := readInput(ctx, c, firstRun(run))
	if err != nil {
		return Conversation{}, err
	}
	interrupts, err := interruptsOfBranch(ctx, c, thread.Interrupts, branch.RunIDs, input)
	return Conversation{Messages: branch.Messages, Interrupts: interrupts, Input: input}, err
}

// readInput returns the RunAgentInput of a run, or nil.
func readInput(ctx context.Context, c *client.Client, id event.RunID) (json.RawMessage, error) {
	page, err := c.Events(ctx, id, client.EventsQuery{Limit: 1, Read: client.Read{Linearizable: true}})
	if err != nil || len(page.Records) == 0 {
		return nil, err
	}
	var started struct{ Input json.RawMessage }
	err = json.Unmarshal(page.Records[0].Raw, &started)
	return started.Input, err
}

// CreatedBy returns the credential that has created the run of ctx. In a retry, it is that of the first run. It is the
// zero value if the cluster is not secure, and in a context that does not descend from the agent's.
func CreatedBy(ctx context.Context) event.Creator {
	s, ok := ctx.Value(scopeKey{}).(*scope)
	if !ok {
		return event.Creator{}
	}
	return s.execution.createdBy
}

// Question is something that the agent asks the user: an interrupt of AG-UI.
type Question struct {
	ID         string `json:"id"`     // required
	Reason     string `json:"reason"` // empty means "input_required"
	Message    string `json:"message,omitempty"`
	ToolCallID string `json:"toolCallId,omitempty"` // the call that needs an approval
	// ExpiresAt is the time after which the interrupt can only be cancelled. The zero value means never.
	ExpiresAt time.Time `json:"expiresAt,omitzero"`
	// NeedsWrite lets only a credential with the verb write on the thread resolve it. Others can only cancel the interrupt.
	// Without it, the user who asks for a refund can also approve it.
	NeedsWrite bool `json:"-"`
	// Expects is empty or "approval". With "approval", the cluster rejects a resolved decision unless the field approved of its
	// payload is a boolean. If the cluster's feature level is below [event.LevelLifetimes] (13), [Interrupt] then returns
	// [client.ErrUpgradePending].
	Expects string `json:"-"`
}

// Interrupt makes the run end with the status waiting when the agent has returned. It does not stop the agent. The
// next run of the thread finds the decision in its [History].
func Interrupt(ctx context.Context, q Question) error {
	s, err := scopeOf(ctx)
	if err != nil {
		return err
	}
	if q.ID == "" {
		return errors.New("steps: an interrupt needs an id")
	}
	if q.Expects != "" && q.Expects != "approval" {
		return fmt.Errorf(`steps: the interrupt %s can expect only "approval", not %q`, q.ID, q.Expects)
	}
	// Count as an open step without a name, so that the run does not leave its host during this call.
	if err := s.execution.openSteps.enter(s, ""); err != nil {
		return err
	}
	defer s.execution.openSteps.exit(s, "")
	q.Reason, q.ExpiresAt = cmp.Or(q.Reason, "input_required"), s.execution.clock.expiry(q.ExpiresAt)
	interrupt := struct {
		Question
		Metadata fields `json:"metadata,omitempty"`
	}{q, fields{}}
	if q.NeedsWrite {
		if err := s.execution.requireLevel(event.LevelRetries, "an interrupt that needs write"); err != nil {
			return err
		}
		interrupt.Metadata[event.NeedsKey] = "write"
	}
	if q.Expects != "" {
		if err := s.execution.requireLevel(event.LevelLifetimes, "an interrupt that expects an approval"); err != nil {
			return err
		}
		interrupt.Metadata[event.ExpectsKey] = q.Expects
	}
	raw, err := rawjson.Marshal(interrupt)
	if err != nil {
		return fmt.Errorf("steps: the interrupt %s: %w", q.ID, err)
	}
	// A note is an addition to the run's RUN_FINISHED. The records of the steps around this call keep it, too. So the interrupt
	// survives if a new host skips these steps.
	s.addNotes(note{Interrupt: raw})
	return nil
}
