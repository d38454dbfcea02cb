package steps

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file gives an agent the conversation before its run ([History]) and the creator of the run ([CreatedBy]).

// Conversation is what came before the agent's work.
type Conversation struct {
	// Messages are those of the run's branch, up to the user's message. They have no replies that the user has
	// replaced, and nothing that a host of this run has written.
	Messages []client.Message
	// Interrupts are those of the earlier runs of the branch, with their decisions. Only the interrupts that this run has resolved
	// have their field ToolCall set. Take the arguments of an approved call from there, because later runs can change Messages.
	Interrupts []event.Interrupt
	// Input is the RunAgentInput with which the run was created. It is nil if there was none.
	Input json.RawMessage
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
	// Count as an open step, so that the run does not leave its host during the read.
	if x.openSteps.enter(s, unnamedStep) == nil {
		defer x.openSteps.exit(s, unnamedStep)
	}
	err = x.writer.retry(func(ctx context.Context) (err error) {
		c, err = readConversation(ctx, x.handle.Client(), x.handle.Run(), x.claimed, x.summarized)
		return err
	})
	if err != nil {
		return c, err
	}
	// An earlier run may have resumed the same interrupt, begun the approved tools, and then failed.
	for _, tool := range x.earlier.tools {
		// Result is set if the tool has finished, but the branch lacks its result. Answered says that the branch has a result.
		if tool.Result != nil && (tool.Answered || !x.journal.hasCutOffWithoutStart(tool.ToolCallID)) {
			c.addResult(tool)
		}
	}
	return c, nil
}

// unnamedStep is the name under which a function that is no step keeps the run on its host.
const unnamedStep = ""

// hasCutOffWithoutStart reports whether a call has the outcome "interrupted" without a start record. Older runs have this form.
// Their agents got no result in the messages and called [Tool], so a new host must do the same, or the run would diverge.
func (j *journal) hasCutOffWithoutStart(callID string) bool {
	tool := j.history(toolPrefix + escape(callID) + "#1") // the first step for that call
	return tool.begins == 0 && tool.outcome != nil && tool.outcome.Interrupted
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
	// The conversation ends with the run's input, which is older than the claim. Only a summary can be newer.
	if claimed != nil && summarized == nil {
		fresh = claimed.Fresh()
	}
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
		branch, err = c.SummarizedBranch(ctx, summarized.RunID, client.SummaryQuery{At: &summarized.Offset, Read: fresh})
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
	interrupts, err := interruptsOfBranch(thread.Interrupts, branch.RunIDs, input)
	return Conversation{Messages: branch.Messages, Interrupts: interrupts, Input: input}, err
}

// readInput returns the RunAgentInput of a run, or nil.
func readInput(ctx context.Context, c *client.Client, id event.RunID) (json.RawMessage, error) {
	page, err := c.Events(ctx, id, client.EventsQuery{Limit: 1, Linearizable: true})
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
