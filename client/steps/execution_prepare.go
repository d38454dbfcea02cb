package steps

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// prepare reads what earlier hosts have stored, and brings the log into a clean state for the agent.
func (x *execution) prepare() error {
	run := x.handle.Run()
	if run.Tail == 0 {
		// The run was created without RUN_STARTED, so its first host writes that.
		if err := x.writer.append(encode(fields{"type": "RUN_STARTED", "threadId": run.ThreadID, "runId": run.RunID})); err != nil {
			return err
		}
	}
	var earlier []event.EarlierStep
	err := x.writer.retry(func(ctx context.Context) (err error) {
		// x.claimed is the cluster's response to the host's claim, or nil. It can say that there are no step records to read.
		if x.claimed != nil && x.claimed.WithoutSteps {
			x.journal = newJournal()
		} else if x.journal, earlier, err = readJournal(ctx, x.handle.Client(), run); err != nil {
			return err
		}
		return x.readRequest(ctx)
	})
	if err != nil {
		return err
	}
	if x.earlier, err = newEarlierRuns(earlier); err != nil {
		return err
	}
	return completeTranscript(x)
}

// readRequest finds out who has created the run, and whether it resumes an interrupt. A claim usually has both.
func (x *execution) readRequest(ctx context.Context) (err error) {
	c, run := x.handle.Client(), x.handle.Run()
	if run.RetryOf != "" && x.claimed == nil {
		// A retry has the creator and the input of its first run. A claim would have brought those.
		if run, err = c.Run(ctx, firstRun(run), client.View{Linearizable: true}); err != nil {
			return err
		}
	}
	if run.CreatedBy != nil {
		x.createdBy = *run.CreatedBy
	}
	var input json.RawMessage
	if x.claimed != nil && x.claimed.Input != nil {
		input = x.claimed.Input
	} else if input, err = readInput(ctx, c, run.RunID); err != nil {
		return err
	}
	x.resumesInterrupt = hasResume(input)
	return nil
}

// firstRun returns the run from which a run has its input, its history and its keys. That is another one for a retry.
func firstRun(run event.Run) event.RunID { return cmp.Or(run.FirstRunID, run.RunID) }

// completeTranscript appends what a dead host or a failed run has not:
//
//   - It withdraws the messages and tool calls that have a START and no END.
//   - It adds missing results of approved tools. For example, run 2 finishes an approved refund and then fails. The user approves
//     again, which starts this run, whose conversation lacks the refund's result.
func completeTranscript(x *execution) error {
	withdrawals := eventsOfSpans(x.journal.open, span.withdrawal)
	results := x.earlier.missingResults(x.journal.hasResult)
	for _, e := range append(withdrawals, results...) {
		// The cluster rejects an event that is not needed: the message is not open, or the call has a result.
		if err := x.writer.append(e); err != nil && !isRejected(err) {
			return err
		}
	}
	return nil
}
