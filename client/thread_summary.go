package client

import (
	"context"
	"fmt"
	"strconv"

	"github.com/runlog/runlog/event"
)

// A long chat does not fit into a model's prompt. So an agent stores summaries, each of which stands for the older messages. The
// "short conversation" of a branch (the runs that lead to one run) is its newest summary and the messages that it does not cover.

// SummaryQuery selects the short conversation of a branch.
type SummaryQuery struct {
	// If AboveChars is not 0, a conversation with more characters needs a further summary; see NextSummary. That summary
	// leaves out the newest turns that fit into KeepChars. A KeepChars of 0 means a quarter of AboveChars.
	AboveChars, KeepChars int
	// AtSummary is the message id of a summary in the run. The conversation then ends after that summary's event. It is an
	// alternative to View.At, which names the end by an offset.
	AtSummary string
	View
}

// SummarizedBranch is a [Branch] with the short conversation. If NextSummary is set, it has no messages.
type SummarizedBranch struct {
	Branch
	NextSummary *NextSummary `json:"nextSummary"`
}

// NextSummary is what the next summary must cover.
type NextSummary struct {
	Messages []Message `json:"messages"`
	Before   string    `json:"before"` // the id of the first message that stays
}

// SummarizedBranch reads the short conversation. An agent with steps gets it through steps.Config.Summarize.
func (c *Client) SummarizedBranch(ctx context.Context, id event.RunID, q SummaryQuery) (SummarizedBranch, error) {
	v := q.View.query()
	v.Set("scope", "branch")
	v.Set("summarized", "true")
	setText(v, "atSummary", q.AtSummary)
	for name, chars := range map[string]int{"aboveChars": q.AboveChars, "keepChars": q.KeepChars} {
		if chars != 0 {
			v.Set(name, strconv.Itoa(chars))
		}
	}
	var b SummarizedBranch
	if err := c.get(ctx, runPath(id, "/transcript"), v, &b); err != nil {
		return SummarizedBranch{}, fmt.Errorf("branch of run %s: %w", id, err)
	}
	return b, nil
}
