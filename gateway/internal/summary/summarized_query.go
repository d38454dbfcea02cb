package summary

import (
	"context"
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/prompt"
)

// Query has the parameters with which a request asks for the "short conversation": the one in which the newest summary replaces
// the older messages. An agent writes such a summary when its chat gets too long for the model.
type Query struct {
	Wanted bool                 // the request has summarized=true
	Limits prompt.SummaryLimits // the size above which a new summary is due, and how much stays unsummarized then
	At     string               // the id of the summary after which the conversation ends, or ""
}

// QueryOf reads the parameters.
func QueryOf(q *request.Query) Query {
	above := q.Count("aboveChars", 0, 1, math.MaxInt)
	s := Query{
		Wanted: q.Flag("summarized", false), At: q.Text("atSummary"),
		Limits: prompt.SummaryLimits{AboveChars: above, KeepChars: q.Count("keepChars", above/4, 0, math.MaxInt)},
	}
	for _, name := range []string{"aboveChars", "atSummary"} {
		if q.Has(name) && !s.Wanted {
			q.Fail(name, "needs summarized=true")
		}
	}
	if q.Has("keepChars") && s.Limits.KeepChars >= above {
		q.Fail("keepChars", "must be below aboveChars")
	}
	if q.Has("atSummary") && q.Has("at") {
		q.Fail("atSummary", "cannot be used together with at")
	}
	return s
}

// Of returns the conversation that the request wants: the whole branch, or the short conversation. A branch is a run with its
// chain of parents, and its first fold must be the transcript.
//
// [command.LevelConversations] has changed which reasoning stays and how characters count: see [prompt.SummarizedBranch].
// newerRules says that the branch's last run began at that level or later. An older run keeps its rules, because the names of
// its steps depend on its prompt.
func (s Query) Of(branch projection.ThreadFold, newerRules bool) prompt.ShortConversation {
	switch {
	case !s.Wanted:
		return prompt.ShortConversation{Transcript: branch.Folds[0]}
	case newerRules:
		return prompt.SummarizedBranch(branch)
	}
	return prompt.Summarized(branch.Folds[0])
}

// Log reads the events of a run.
type Log interface {
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
}

// End returns the offset after the summary with the id At, or end if At is empty. A host names the summary by its id, because
// it does not know the offset in time: it appends the summary together with the result of the step that has made it.
func (s Query) End(ctx context.Context, log Log, run event.RunID, end event.Offset) (event.Offset, error) {
	if s.At == "" {
		return end, nil
	}
	for from := event.Offset(1); from < end; { // skip event 0, whose input can have large attachments
		page, err := log.Records(ctx, run, from, event.MaxBatchEvents, memory.SmallBytes)
		if err != nil {
			return 0, err
		}
		for _, r := range page.Records {
			if id, ok := projection.SummaryID(r.Raw); ok && id == s.At {
				return r.Offset + 1, nil
			}
		}
		from += event.Offset(max(1, len(page.Records)))
	}
	return 0, response.Invalid("query", "atSummary", "names no summary of this run")
}
