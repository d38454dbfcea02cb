package acphost

import (
	"context"
	"encoding/json"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// An agent that could not load its session does not know the conversation so far. This file reads the conversation from the log,
// and puts it as a text before the next prompt. The API calls such a shortened conversation an "envelope".
//
// The thread of a session begins with a run that has only the session's settings, and no conversation: [recordRun].

// envelopeChars is how many characters of the conversation the agent gets.
const envelopeChars = 100_000

// withConversation returns the prompt with the earlier conversation, if there is one. It includes the events of the current run
// only if the agent must continue that run.
func withConversation(ctx context.Context, c *client.Client, run *heldRun, prompt json.RawMessage, continuesRun bool) (json.RawMessage, error) {
	query := client.EnvelopeQuery{Format: "text", MaxChars: envelopeChars, Read: linearizable}
	if !continuesRun {
		previous, err := previousRun(ctx, c, run)
		if err != nil {
			return nil, err
		}
		if previous == "" || previous == recordRun(run.thread()) {
			return prompt, nil // there is no earlier conversation
		}
		// End the conversation at the previous run, so that it does not repeat the new prompt. But with a Head, only that run's
		// chain of parents is read. So the whole thread is used if the chain is broken.
		complete, err := hasCompleteChain(ctx, c, run.thread(), previous)
		if err != nil {
			return nil, err
		}
		if complete {
			query.Head = previous
		}
	}
	conversation, err := c.Envelope(ctx, run.thread(), query)
	if err != nil {
		return nil, err
	}
	if conversation.Kept == 0 || conversation.Text == "" { // Kept counts the messages in the envelope
		return prompt, nil
	}
	return translation.Blocks(prompt, translation.TextBlock(conversation.Text)), nil
}

// previousRun returns the run before this one in its thread, or "".
func previousRun(ctx context.Context, c *client.Client, run *heldRun) (previous event.RunID, err error) {
	seen := false
	_, err = runsBack(ctx, c, run.thread(), func(candidate event.Run) bool {
		if seen {
			previous = candidate.RunID
		}
		seen = seen || candidate.RunID == run.id()
		return previous != ""
	})
	return previous, err
}

// hasCompleteChain reports whether the chain of parents leads from head to the start of the session. It does not if another
// client has created a run without its parent.
func hasCompleteChain(ctx context.Context, c *client.Client, thread event.ThreadID, head event.RunID) (bool, error) {
	chain, err := c.Thread(ctx, thread, client.ThreadQuery{Head: head, Limit: event.MaxRunLimit, Messages: new(0), Read: linearizable})
	if err != nil || len(chain.Runs) == 0 {
		return false, err
	}
	oldest := chain.Runs[len(chain.Runs)-1]
	return oldest.RunID == recordRun(thread), nil
}
