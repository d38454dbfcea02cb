package steps

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// Before the agent starts, a host can shorten a long conversation with summaries. This file writes each summary in a step of
// its own ("%summary#1", "%summary#2", …), so that all hosts of a run give the agent the same conversation.

// Summarize replaces the older turns of a long conversation with a summary, for [History] and [Prompt]. Readers of the thread
// keep all messages.
type Summarize struct {
	// A conversation with more than AboveChars gets a summary before the agent starts. Characters count as for
	// [PromptOptions.MaxChars].
	AboveChars int
	// KeepChars is the room for the newest turns, which stay. It must be below AboveChars. 0 means a quarter of that.
	KeepChars int
	// Write returns the summary of messages, which include the previous summary. It runs as a step, whose text and reasoning
	// stay out of the conversation. An error or an empty text fails the run.
	Write func(ctx context.Context, messages []client.Message, s *Step) (string, error)
}

// summaryPrefix is the beginning of the names of a summary's step, and of the steps inside it.
const summaryPrefix = "%summary#"

// check returns an error if the options are not valid. o can be nil.
func (o *Summarize) check() error {
	if o != nil && (o.Write == nil || o.KeepChars < 0 || o.KeepChars >= o.AboveChars) {
		return errors.New("steps: Summarize needs Write, and an AboveChars that is above KeepChars")
	}
	return nil
}

// storedSummary is the result of a summary's step. It says where the summary's event is. That can be in a failed run whose steps
// this run, its retry, has inherited.
type storedSummary struct {
	RunID     event.RunID `json:"runId"`
	MessageID string      `json:"messageId"`
}

// summaries writes the summaries of one run. The node says when one is due, and what it covers.
type summaries struct {
	*Summarize
	x      *execution
	newest *storedSummary // nil before the first summary
}

// summarize repeats the summaries of earlier hosts, writes those that are due, and sets [execution.summarized].
func summarize(ctx context.Context, root *scope) error {
	x := root.execution
	if x.config.Summarize == nil {
		return nil
	}
	if err := x.config.Summarize.check(); err != nil {
		return err
	}
	s := summaries{Summarize: x.config.Summarize, x: x}
	// No new summary begins in a run that resumes an interrupt, or once the agent has stored a step of its own. The summaries that
	// earlier hosts have begun are still repeated.
	mayBegin := !x.resumesInterrupt && x.journal.allNamesHavePrefix(summaryPrefix)
	for n := 1; ; n++ {
		t := stepCall{outer: root, local: summaryPrefix + strconv.Itoa(n), mayRepeat: true}
		var due *client.NextSummary
		if !root.history(t.local).called() {
			// No earlier host has begun summary n, so ask the node whether one is due.
			branch, err := s.read(mayBegin)
			due = branch.NextSummary
			if due == nil { // the conversation is final, or the read has failed
				x.summarized = &branch.Transcript
				return err
			}
		}
		stored, err := perform(ctx, t, func(ctx context.Context, step *Step) (*storedSummary, error) { return s.store(ctx, step, due) })
		if err != nil {
			return err
		}
		s.newest = cmp.Or(stored, s.newest)
	}
}

// store is the function of a summary's step. It writes the summary, and emits it as an event. due is what the summary must
// cover. It is nil if an earlier host has begun the step, and store then asks the node again.
func (s *summaries) store(ctx context.Context, step *Step, due *client.NextSummary) (*storedSummary, error) {
	if due == nil {
		branch, err := s.read(true)
		if due = branch.NextSummary; due == nil { // none is due: the earlier host can have had a lower AboveChars
			return nil, err
		}
	}
	text, err := s.Write(ctx, due.Messages, step)
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("steps: Summarize.Write must return a text that is not empty")
	}
	// ids.first is the id of the step's first message.
	id, content := "summary-"+step.ids.first, fields{"text": text, "before": due.Before}
	step.Emit(encode(fields{"type": "ACTIVITY_SNAPSHOT", "messageId": id, "activityType": "runlog.summary", "content": content}))
	return &storedSummary{s.x.handle.Run().RunID, id}, nil
}

// read returns the conversation in which the newest summary replaces the messages that it covers. With askIfDue, the node also
// says whether a further summary is due.
func (s *summaries) read(askIfDue bool) (branch client.SummarizedBranch, err error) {
	// A retry has no input of its own. Its conversation is that of the first run that it continues.
	run, q := firstRun(s.x.handle.Run()), client.SummaryQuery{Linearizable: true}
	switch claimed := s.x.claimed; {
	case s.newest != nil:
		// This run has stored a summary, so the conversation ends after that event.
		run, q.AtSummary = s.newest.RunID, s.newest.MessageID
	case claimed != nil && claimed.Messages != nil:
		// The host has got the conversation with the run. A node sends it only if no summary is due, so no request is needed.
		branch.Transcript = client.Transcript{RunID: run, Offset: 1, Messages: claimed.Messages}
		return branch, nil
	default:
		// The offset 1 includes only RUN_STARTED, which has the user's message.
		q.At = new(event.Offset(1))
	}
	if askIfDue {
		q.AboveChars, q.KeepChars = s.AboveChars, s.KeepChars
	}
	err = s.x.writer.retry(func(ctx context.Context) (err error) {
		branch, err = s.x.handle.Client().SummarizedBranch(ctx, run, q)
		return err
	})
	return branch, err
}
