package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// This file prepares the agent for a run. It closes what earlier runs have left unfinished, restores the session, and
// builds the prompt.
//
// The agent's work on one prompt is a turn. When the agent asks for a permission, the run ends with an interrupt, and a new run
// with the user's decision continues the turn. So a turn can span several runs. A run's scribe translates the agent's updates
// into events, and knows the turn's tool calls. The session's record has what any host needs to open the session again.

// failure is the reason why a run ends without the agent.
type failure struct {
	code string
	error
}

func (f *failure) Unwrap() error { return f.error }

// failureCode returns the error code of a run for which the agent could not be prepared.
func failureCode(err error) string {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.code
	}
	return codeAgentUnavailable
}

const (
	codeInvalidDecision  = "invalid_answer"
	codeAgentUnavailable = "agent_unavailable"
)

// errNoPrompt is the error of a run that another client created without a request.
var errNoPrompt = &failure{"no_prompt", errors.New("the last message in the run's input is not from the user, so there is nothing to answer")}

// prepare makes the agent ready for a run. job is what the host knows about the run already. prepare returns the agent's process
// and the prompt for it, or nothing if the run has been stopped.
func (h *Host) prepare(run *heldRun, job task) (*process, json.RawMessage, error) {
	s, ctx := run.session, run.ctx
	if !job.needsNoCleanup {
		if err := closeUnfinishedWork(h.ctx, h.cfg.Client, run); err != nil {
			return nil, nil, err
		}
	}
	if ctx.Err() != nil {
		return nil, nil, nil
	}
	prompt, err := promptFor(run, job)
	if err != nil {
		return nil, nil, err
	}
	stored, err := currentRecord(ctx, h.records, s, job)
	if err != nil {
		return nil, nil, err
	}
	p, err := h.restorer.restore(ctx, s, &stored)
	if err != nil {
		return nil, nil, err
	}
	if err := p.capabilities.CheckPrompt(prompt); err != nil {
		return nil, nil, &failure{translation.CodeUnsupportedContent, err}
	}
	// The agent may not know the conversation so far. The prompt then includes it as a text. After the agent's response,
	// turn.go reads run.bringsHistory, and clears NeedsHistory in the record.
	run.bringsHistory = stored.NeedsHistory
	if run.bringsHistory {
		prompt, err = withConversation(ctx, h.cfg.Client, run, prompt, job.agentGotInput)
	}
	return p, prompt, err
}

// currentRecord returns the session's record. If the record was read when the run's prompt arrived (job.record is set), the
// session's copy is fresh enough, and no request is needed.
func currentRecord(ctx context.Context, all *records, s *session, job task) (record, error) {
	if cached, ok := s.newestRecord(); ok && job.record != nil {
		return cached, nil
	}
	return all.load(ctx, s)
}

// promptFor returns the run's own prompt, or a text that lets the agent continue the turn. In both cases the agent
// learns which calls were cut off.
func promptFor(run *heldRun, job task) (json.RawMessage, error) {
	var decision json.RawMessage
	// The run's input resumes an interrupt.
	if run.input.Resumes() {
		var err error
		if decision, err = decisionIn(run); err != nil {
			return nil, err
		}
	}
	// In two cases, the agent gets a text that tells it to continue. An earlier process of the agent has got the input, which must
	// not be sent twice. Or the run brings a decision, and the process that asked for it is gone.
	if decision != nil || job.agentGotInput {
		return translation.Blocks(nil, translation.TextBlock(run.scribe.Continuation(decision, !job.agentGotInput))), nil
	}
	prompt := job.prompt
	if prompt == nil {
		if prompt = run.input.Prompt(); string(prompt) == "[]" {
			return nil, errNoPrompt
		}
	}
	// CutOff is a sentence that names the interrupted tool calls, or "".
	if cut := run.scribe.CutOff(); cut != "" {
		prompt = translation.Blocks(prompt, translation.TextBlock("Your earlier work was interrupted. "+cut+"Look at what is there before you repeat one of them."))
	}
	return prompt, nil
}

// decisionIn returns the run's decision on the last interrupt of its turn. The error ErrCancelRequested means that the run must
// end as cancelled.
func decisionIn(run *heldRun) (json.RawMessage, error) {
	// params is the agent's permission request that has raised the interrupt.
	interrupt, params := run.scribe.LastInterrupt()
	status, payload, ok := run.input.DecisionOn(interrupt)
	if !ok {
		return nil, client.ErrCancelRequested // the decision belongs to a turn that has ended
	}
	decision, err := translation.PermissionResponse(status, payload, params)
	if err != nil {
		return nil, &failure{codeInvalidDecision, err}
	}
	if translation.IsCancelled(decision) {
		return nil, client.ErrCancelRequested
	}
	return decision, nil
}

// closeUnfinishedWork cleans up before a run continues or begins. It reads the events since the last turn that has completed: those
// of the run itself, of the earlier runs of its turn, and of turns that have failed or were stopped. From them, the run's scribe
// learns which tool calls have no result. Then it closes the open messages, and gives each of these calls the result "interrupted".
func closeUnfinishedWork(ctx context.Context, c *client.Client, run *heldRun) error {
	// The search for unfinished runs goes back to the last one in which the agent has finished a turn.
	isEnd := completesTurn
	// For a run with a decision, the search also ends at a stopped turn, so that the decision cannot apply to that turn's interrupt.
	if run.input.Resumes() {
		isEnd = endsTurn
	}
	runs, err := runsAround(ctx, c, run.thread(), run.id(), isEnd)
	if err != nil {
		return fmt.Errorf("read the unfinished runs: %w", err)
	}
	for _, earlier := range runs.through(run.id()) {
		if !earlier.Ended && earlier.RunID != run.id() {
			continue // another client works on it
		}
		if err := eachEvent(ctx, c, earlier, run.scribe.Recall); err != nil {
			return fmt.Errorf("read the unfinished runs: %w", err)
		}
	}
	if resumesStoppedTurn(run, runs) {
		run.stop(client.ErrCancelRequested)
	}
	if open := run.handle.Run().Open; open != nil {
		for _, id := range open.Messages {
			run.writer.add(translation.EndMessage(run.id(), id))
		}
	}
	// An agent that has ended during an interrupt may have sent more updates, while no run was open. This run gets them.
	run.session.flushTo(run)
	// Restart returns the results "interrupted" of the unfinished calls.
	run.write((*translation.Scribe).Restart)
	return nil
}

// resumesStoppedTurn reports whether run would continue a turn that was cancelled. That happens in a race: a cancel reaches an
// earlier run, which ends with an interrupt before it notices, and run resumes that interrupt.
func resumesStoppedTurn(run *heldRun, turnRuns runList) bool {
	interrupt, _ := run.scribe.LastInterrupt()
	return run.input.Resumes() && slices.ContainsFunc(turnRuns, func(earlier event.Run) bool {
		return earlier.CancelRequested && interrupt == interruptID(earlier.RunID, earlier.Epoch)
	})
}
