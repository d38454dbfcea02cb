package search

import (
	"cmp"
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// The groups of [event.ByCause] have more than their figures: an example, and the most frequent messages and steps. A page counts
// each text exactly. To limit its memory, it ends early if there are very many different ones.

// maxCauseTextBytes is the size of the counted texts at which a page ends. countedTextBytes is the size of a count without its text.
const (
	maxCauseTextBytes = 8 << 20
	countedTextBytes  = 64
)

// causeDetails is what a group knows about the failures of its runs.
type causeDetails struct {
	latestAt        event.Time
	example         *event.FailureExample
	messages, steps textCounts
	hiddenRuns      uint64
}

// textCounts counts runs by a text.
type textCounts map[string]uint64

// visibleFailure returns what the caller may know about the failure of a run. head.Run is nil if the run was just deleted.
func visibleFailure(tally *projection.Tally, head read.ListedRun, allows reads.Allows) (_ projection.TalliedFailure, isHidden bool) {
	failure := stored.OrZero(tally.Failure)
	if head.Run == nil || !allows(event.MayWrite, head.ID, head.Thread) {
		return projection.TalliedFailure{Code: failure.Code, Message: failure.Message}, true
	}
	return failure, false
}

func (all *groups) ofCause(ctx context.Context, r *foundRun, tally *projection.Tally) (*subtotal, error) {
	if !r.status.HasError() {
		return nil, nil
	}
	exists, err := all.scan.readHeadPaced(ctx, r)
	if err != nil {
		return nil, err
	}
	failure, isHidden := visibleFailure(tally, r.head, all.allows)
	g := all.find(groupKey{optionalText{failure.Code, failure.Code != ""}, failure.Exception})
	if g.cause == nil {
		g.cause = &causeDetails{messages: textCounts{}, steps: textCounts{}}
	}
	if isHidden && exists {
		g.cause.hiddenRuns++
	}
	message := cmp.Or(failure.ExceptionMessage, failure.Message)
	added := g.cause.messages.add(message) + g.cause.steps.add(failure.StepLabel)
	all.bytes, all.textBytes = all.bytes+added, all.textBytes+added

	endedAt := tally.EndedAt
	if r.recorded.StartedAt != 0 {
		endedAt = r.startedAt + event.Time(stored.OrZero(r.recorded.DurationMs))
	}
	if exists && endedAt > g.cause.latestAt {
		example := &event.FailureExample{RunID: r.head.ID, Message: message, Step: failure.Step}
		all.bytes += exampleSize(example) - exampleSize(g.cause.example)
		g.cause.latestAt, g.cause.example = endedAt, example
	}
	return &g.subtotal, nil
}

// hasEnoughTexts reports whether the page must end.
func (all *groups) hasEnoughTexts() bool { return all != nil && all.textBytes >= maxCauseTextBytes }

func exampleSize(e *event.FailureExample) int {
	if e == nil {
		return 0
	}
	return len(e.RunID) + len(e.Message) + len(e.Step)
}

func (d *causeDetails) addTo(g *event.GroupStats) {
	g.LatestAt, g.Example, g.HiddenRuns = d.latestAt, d.example, d.hiddenRuns
	g.Messages, g.Steps = d.messages.ranking(), d.steps.ranking()
}

// add counts a run, unless its text is empty. It returns by how many bytes the counts have grown.
func (c textCounts) add(text string) int {
	if text == "" {
		return 0
	}
	if c[text]++; c[text] > 1 {
		return 0
	}
	return len(text) + countedTextBytes
}

func (c textCounts) ranking() event.Ranking {
	texts := make([]event.RankedText, 0, len(c))
	for text, runs := range c { // NewRanking sorts them
		texts = append(texts, event.RankedText{Text: text, Runs: runs})
	}
	return event.NewRanking(texts)
}
