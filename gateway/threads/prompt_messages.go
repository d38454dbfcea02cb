package threads

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/prompt"
)

// This file selects the messages for a prompt, from the branch that ends before the offset q.at of the run q.head. If q.resultsAt
// is set, its tool calls also get later results: those that the run q.resultsHead, by default the head, has before that offset.
//
// Each host of that run must get the same prompt, also after an upgrade, because the names of its steps can depend on it. So the
// rules are those of the level that the cluster had when the run began.

// promptRead has the messages for a prompt, before their conversion.
type promptRead struct {
	prompt.Rehydration // the selected messages, and how many were kept and omitted

	kind    projection.Kind // the rules by which the transcript is computed
	packing prompt.Packing  // the rules by which the messages are selected
	later   projection.Fold // the transcript at resultsAt, from which tool calls get their results, or nil

	// prompt_original_replies.go uses these to find the model's original replies. Hosts store them in step records, because they
	// can have more than the transcript shows, such as signed reasoning.
	runs          []projection.ThreadRun // of the branch. The head is the last
	bytes         int                    // of the transcript
	beforeSummary map[string]bool        // the ids of the messages that were written before the summary, and are still there
	lastReply     string                 // the id of the last reply before the summary
}

// hasNewerRules reports whether the head began at [command.LevelConversations] or later. A binary file then counts for maxChars with
// an estimate instead of its characters, and the reasoning of original replies counts, too.
func (read *promptRead) hasNewerRules() bool { return read.packing.Weighed }

// read checks the runs that the request names, chooses the rules, and selects the messages.
func (q *promptQuery) read(ctx context.Context, runs Records) (*promptRead, error) {
	head, err := q.runWithInput(ctx, runs, q.head)
	if err != nil {
		return nil, err
	}
	if q.at > head.Tail {
		return nil, &event.OffsetOutOfRange{Offset: q.at, Tail: head.Tail}
	}
	read := &promptRead{packing: prompt.Packing{MaxChars: q.maxChars, Format: prompt.EnvelopeFormat(q.format)}}
	// These choose rules by the cluster's level at the head's start. OlderRun: it began before command.LevelLifetimes.
	read.packing.OlderRun = !q.roster().HadLifetimes(head.StartedAt)
	read.packing.Weighed = q.roster().HadConversations(head.StartedAt)
	rules, err := hosthistory.RulesOf(ctx, runs, q.roster(), &head)
	if err != nil {
		return nil, err
	}
	read.kind, read.packing.NamesWaitingCalls = rules.Kind, rules.NamesWaitingCalls

	resultsHead := cmp.Or(q.resultsHead, q.head)
	if resultsHead != q.head {
		if _, err := q.runWithInput(ctx, runs, resultsHead); err != nil {
			return nil, err
		}
	}
	// Compute the later transcript, unless it certainly has no new tool results.
	if q.resultsAt != nil && (resultsHead != q.head || !hasOnlySteps(ctx, runs, q.head, q.at, *q.resultsAt)) {
		if read.later, _, err = runs.Fold(ctx, resultsHead, read.kind, q.resultsAt, event.ScopeBranch); err != nil {
			return nil, err
		}
	}
	if err := q.selectMessages(ctx, runs, read, nil); err != nil {
		return nil, err
	}
	return read, q.showToolErrors(ctx, runs, read)
}

// showToolErrors selects the messages again with the original errors of tools, because these count for maxChars.
func (q *promptQuery) showToolErrors(ctx context.Context, runs Records, read *promptRead) (err error) {
	if !q.toolErrors || !slices.ContainsFunc(read.Messages, projection.HidesError) {
		return nil
	}
	head, at := q.head, &q.at
	if read.later != nil {
		head, at = cmp.Or(q.resultsHead, q.head), q.resultsAt
	}
	if read.packing.ToolErrors, err = hosthistory.ToolErrors(ctx, runs, head, at); err != nil {
		return err
	}
	return q.selectMessages(ctx, runs, read, nil)
}

// runWithInput returns a run that the request names. It must be in the thread, and have its first event, with the user message.
func (q *promptQuery) runWithInput(ctx context.Context, runs Records, id event.RunID) (event.Run, error) {
	run, err := runs.RunHead(ctx, id)
	switch {
	case errors.Is(err, event.ErrRunDeleted), err == nil && run.ThreadID != q.thread:
		return run, event.ErrRunNotFound // a deleted run may have belonged to a thread that the caller may not read
	case err != nil:
		return run, err
	case run.Tail == 0:
		return run, &event.OffsetOutOfRange{Offset: 1} // the offset after the input
	}
	return run, nil
}

// selectMessages chooses the messages that fit into maxChars, and stores them in read. replies has the model's original
// replies, or is nil if they are not known yet. The function holds the thread's shared transcript, for which other readers
// wait. So it does not search for the replies itself.
func (q *promptQuery) selectMessages(ctx context.Context, runs Records, read *promptRead, replies []export.Reply) error {
	branch, release, err := hosthistory.Branch(ctx, runs, q.head, q.at, read.kind)
	if err != nil {
		return err
	}
	defer release()
	// short.Transcript is the whole conversation, unless the request wants a summary instead of the older messages.
	short := q.summary.Of(branch, read.hasNewerRules())
	read.Rehydration = read.packing.ForPromptWith(short.Transcript, read.later, replies)
	read.runs, read.bytes = slices.Clone(branch.Runs), short.Transcript.Size()
	read.beforeSummary, read.lastReply = short.Older, short.LastReply
	return nil
}

// hasOnlySteps reports whether a run certainly has only step records and STEP_ events between two offsets. Then no tool call
// has got a result there. This shortcut matters because the Go package asks for the results in each turn, and computing them
// reads the whole branch with all its files.
func hasOnlySteps(ctx context.Context, runs Records, run event.RunID, from, to event.Offset) bool {
	if to <= from || to-from > pageRecords {
		return to == from
	}
	page, err := runs.Records(ctx, run, from, int(to-from), memory.SmallBytes)
	return err == nil && len(page.Records) == int(to-from) && !slices.ContainsFunc(page.Records, func(r event.Record) bool {
		return !event.IsStepRecord(r.Raw) && !strings.HasPrefix(gjson.GetBytes(r.Raw, "type").Str, "STEP_")
	})
}
