package stats

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// shownTexts is how many messages the row of a cause has, and how many steps.
const shownTexts = 3

// printCauses prints a row for each cause. Its last cell can have several lines.
func printCauses(w io.Writer, causes []event.GroupStats) {
	if len(causes) > 0 {
		fmt.Fprintln(w, "\nCODE\tEXCEPTION\tRUNS\tLATEST\tEXAMPLE\tMOST FREQUENT")
	}
	for _, cause := range causes {
		example := cmp.Or(cause.Example, new(event.FailureExample))
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\n", valueCell(&cause), nameCell(cause.Exception), cause.CountRuns(), cli.Clock(cause.LatestAt),
			cli.OneLine(string(example.RunID)), cmp.Or(strings.Join(frequentLines(&cause), "\n\t\t\t\t\t"), "–"))
	}
}

// frequentLines returns lines such as "8 × database is locked" and "8 × in the step save".
func frequentLines(cause *event.GroupStats) []string {
	lines := rankingLines(cause.Messages, "")
	if len(cause.Steps.Top) > 0 { // a count alone would read as one of messages
		lines = append(lines, rankingLines(cause.Steps, "in the step ")...)
	}
	return lines
}

// rankingLines returns a line for each of the most frequent texts, and one that counts the other runs.
func rankingLines(r event.Ranking, prefix string) (lines []string) {
	more := r.OtherRuns
	for i, text := range r.Top {
		if i < shownTexts {
			lines = append(lines, countedLine(text, prefix))
		} else {
			more += text.Runs
		}
	}
	// If a count is a lower bound, some of these runs can have that text. So they are "more", and not "others".
	if more > 0 {
		lines = append(lines, fmt.Sprintf("%d more", more))
	}
	return lines
}

func countedLine(t event.RankedText, prefix string) string {
	line := fmt.Sprintf("%d × %s%s", t.Runs, prefix, cli.Shorten(strings.Join(strings.Fields(t.Text), " "), 120))
	if t.AtLeast {
		return "at least " + line
	}
	return line
}

// printCauseNotes says what the causes hide, and how to list their runs.
func (r *Report) printCauseNotes(w io.Writer) {
	var hidden uint64
	for _, cause := range r.Stats.Groups {
		hidden += cause.HiddenRuns
	}
	if hidden > 0 {
		fmt.Fprintf(w, "Exceptions and steps are hidden for %s, because they need the permission write. So one row can have runs with different causes.\n",
			cli.Plural(hidden, "run"))
	}
	if len(r.Stats.Groups) > 0 {
		since := time.UnixMilli(int64(r.Stats.Since)).UTC().Format(time.RFC3339Nano)
		fmt.Fprintf(w, "To list the runs of a row, add your other filters to: runlog runs --cause CODE:EXCEPTION --since %s --max 0\n", since)
	}
}
