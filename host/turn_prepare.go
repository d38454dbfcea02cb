package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
)

// This file prepares the agent for a run. It closes what earlier runs have left unfinished, restores the session, and
// builds the prompt.

// failure is the reason why a run ends without the agent.
type failure struct {
	code string
	error
}

func (f *failure) Unwrap() error { return f.error }

const (
	codeInvalidDecision  = "invalid_answer"
	codeAgentUnavailable = "agent_unavailable"
)

// errNoPrompt is the error of a run that another client created without a request.
var errNoPrompt = &failure{"no_prompt", errors.New("the last message in the run's input is not from the user, so there is nothing to answer")}

// prepare makes the agent ready for a run. It returns the prompt for the agent.
func (h *Host) prepare(run *heldRun, job task) (*process, json.RawMessage, error) {
	s, ctx := run.session, run.ctx
	prompt, err := promptFor(run, job)
	if err != nil {
		return nil, nil, err
	}
	stored, ok := s.newestRecord()
	// job.record is set if the prompt has just read the session's record. The copy in memory is current then.
	if !ok || job.record == nil {
		if stored, err = h.records.load(ctx, s); err != nil {
			return nil, nil, err
		}
	}
	p, err := h.restorer.restore(ctx, s, &stored)
	if err != nil {
		return nil, nil, err
	}
	if err := p.capabilities.CheckPrompt(prompt); err != nil {
		return nil, nil, &failure{translation.CodeUnsupportedContent, err}
	}
	// An agent that has lost the session gets the earlier conversation as a text before the prompt.
	run.bringsHistory = stored.NeedsHistory
	if run.bringsHistory {
		conversation, err := h.restorer.conversation(ctx, run, job.handed)
		if err != nil {
			return nil, nil, err
		}
		if conversation != "" {
			prompt = translation.Blocks(prompt, translation.TextBlock(conversation))
		}
	}
	return p, prompt, nil
}

// promptFor returns the run's own prompt, or a text that lets the agent continue the turn. In both cases the agent
// learns which calls were cut off.
func promptFor(run *heldRun, job task) (json.RawMessage, error) {
	var decision json.RawMessage
	// The run has a decision on an interrupt, but the process that asked is gone. The new process gets the decision as a text.
	// ErrCancelRequested makes the caller end the run as cancelled.
	if run.input.Answers() {
		interrupt, params := run.scribe.Asked()
		status, payload, ok := run.input.AnswerTo(interrupt)
		// The decision is not for the last interrupt of the turn. So it belongs to a turn that has ended.
		if !ok {
			return nil, client.ErrCancelRequested
		}
		var err error
		if decision, err = translation.Answer(status, payload, params); err != nil {
			return nil, &failure{codeInvalidDecision, err}
		}
		if translation.IsCancelled(decision) {
			return nil, client.ErrCancelRequested
		}
	}
	// job.handed says that an earlier host has given this input to the agent. It must not be sent a second time.
	if decision != nil || job.handed {
		return translation.Blocks(nil, translation.TextBlock(run.scribe.Continuation(decision, !job.handed))), nil
	}
	prompt := job.prompt
	if prompt == nil {
		if prompt = run.input.Prompt(); string(prompt) == "[]" {
			return nil, errNoPrompt
		}
	}
	if cut := run.scribe.CutOff(); cut != "" {
		prompt = translation.Blocks(prompt, translation.TextBlock("Your earlier work was interrupted. "+cut+"Look at what is there before you repeat one of them."))
	}
	return prompt, nil
}

// recall cleans up before a run continues or begins. It reads the events since the last turn that has completed: those of the run
// itself, of the earlier runs of its turn, and of turns that have failed or were stopped. From them, the run's scribe learns which
// tool calls have no result. Then recall closes the open messages, and gives each of these calls the result "interrupted".
func recall(ctx context.Context, c *client.Client, run *heldRun) error {
	isEnd := completesTurn
	// For a run with a decision, the search also ends at a stopped turn, so that the decision cannot apply to that turn's interrupt.
	if run.input.Answers() {
		isEnd = endsTurn
	}
	runs, at, err := runsAround(ctx, c, run.thread(), run.id(), isEnd)
	if err != nil {
		return fmt.Errorf("read the unfinished runs: %w", err)
	}
	for _, earlier := range runs[:at+1] {
		if !earlier.Ended && earlier.RunID != run.id() {
			continue // another client works on it
		}
		if err := eachEvent(ctx, c, earlier, run.scribe.Recall); err != nil {
			return fmt.Errorf("read the unfinished runs: %w", err)
		}
	}
	// A cancel can reach a run just before the run ends with an interrupt. The user has then stopped the turn, so the run that
	// resumes this interrupt is cancelled too.
	if interrupt, _ := run.scribe.Asked(); run.input.Answers() && slices.ContainsFunc(runs, func(r event.Run) bool {
		return r.CancelRequested && interrupt == interruptID(r.RunID, r.Epoch)
	}) {
		run.stop(client.ErrCancelRequested)
	}
	if open := run.handle.Run().Open; open != nil {
		for _, id := range open.Messages {
			run.writer.add(translation.EndMessage(run.id(), id))
		}
	}
	run.session.flush(run, false) // an agent that has ended during an interrupt may have sent more
	run.write((*translation.Scribe).Restart)
	return nil
}
