package stats

import (
	"cmp"
	"fmt"
	"io"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// gapTexts says in words what a sum lacks.
var gapTexts = map[event.GapReason]string{
	event.GapUnfinished:      "a call has ended without its final counts, after a Stop, an error or a crash",
	event.GapHostLost:        "a host has died, and may have sent a call that has no record",
	event.GapNoCounts:        "a reply has no usable count. A stream can need include_usage",
	event.GapTotalAboveParts: "a total has tokens that are neither input nor output",
	event.GapNoUsage:         "a run has a reply, but reports no usage",
	event.GapNoPrice:         "the node's --prices have no entry for it",
	event.GapUnpricedTier:    "the node's --prices lack this tier or region",
	event.GapUnpricedCount:   "the node's --prices lack this count",
	event.GapSummedCalls:     "the price depends on the single calls, and a run has only their sum",
	event.GapTooManyModels:   "a run has too many models",
}

// maxPrintedGaps keeps the notes shorter than a screen. --json has all gaps.
const maxPrintedGaps = 20

// printGaps says what the tokens and the cost lack, and reports whether they lack anything.
func printGaps(w io.Writer, stats *event.Stats) bool {
	gaps, isCostIncomplete := stats.Tokens.Gaps, stats.Cost != nil && !stats.Cost.Complete
	switch {
	case isCostIncomplete && !stats.Tokens.Complete:
		fmt.Fprintln(w, "The tokens and the cost are incomplete.")
	case isCostIncomplete:
		fmt.Fprintln(w, "The cost is incomplete.")
	case !stats.Tokens.Complete:
		fmt.Fprintln(w, "The tokens are incomplete.")
	default:
		return false
	}
	if isCostIncomplete && len(stats.Cost.Gaps) > 0 {
		gaps = stats.Cost.Gaps // they include those of the tokens
	}
	for _, gap := range gaps[:min(len(gaps), maxPrintedGaps)] {
		fmt.Fprintln(w, "  "+gapText(gap))
	}
	switch {
	case len(gaps) > maxPrintedGaps:
		fmt.Fprintf(w, "  %d more: see --json.\n", len(gaps)-maxPrintedGaps)
	case len(gaps) == 0:
		fmt.Fprintln(w, "  Not all nodes have the same version and the same --prices.")
	}
	return true
}

func gapText(gap event.UsageGap) string {
	const maxNameRunes = 200
	subject := "Unknown model"
	if gap.Model != "" {
		subject = fmt.Sprintf("%q", cli.Shorten(gap.Model, maxNameRunes))
	}
	if gap.Detail != "" {
		subject += fmt.Sprintf(", %q", cli.Shorten(gap.Detail, maxNameRunes))
	}
	return subject + ": " + cmp.Or(gapTexts[gap.Reason], cli.Printable(string(gap.Reason))) + "."
}
