package main

import (
	"fmt"
	"strings"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// retryResult is what `runlog retry` prints for one run.
type retryResult struct {
	RunID   event.RunID `json:"runId"`
	Outcome string      `json:"outcome"`
	Retry   event.RunID `json:"retryRunId,omitempty"`
	// Passed has the later runs of the thread that have done nothing. A forced retry continues without their messages.
	Passed []event.RunID `json:"passedRunIds,omitempty"`
	// Kept has the failed steps that do not run again, because the log cannot tell whether the agent has handled their failures.
	Kept   *event.StepNames `json:"keptFailures,omitempty"`
	Reason string           `json:"reason,omitempty"`
	Detail string           `json:"detail,omitempty"`
}

// The values of retryResult.Outcome.
const (
	outcomeRetried  = "retried"
	outcomeExists   = "exists" // the run had a retry already
	outcomeRefused  = "refused"
	outcomeSelected = "selected" // with --dry-run
)

func (c *retryCmd) print(t *cli.Terminal, r retryResult) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, r)
	}
	line := string(r.RunID)
	switch r.Outcome {
	case outcomeRetried:
		line += ": retried as " + string(r.Retry)
	case outcomeExists:
		line += ": was retried before as " + string(r.Retry)
	case outcomeRefused:
		line += ": refused: " + r.Detail
	}
	var text strings.Builder
	text.WriteString(cli.OneLine(line))
	for _, id := range r.Passed {
		text.WriteString("\n  passed " + cli.OneLine(string(id)) + ": send its message again, with a new key")
	}
	if r.Kept != nil {
		text.WriteString("\n  " + keptLine(r.Kept, r.Retry) +
			"\n  with --retry-kept, a step that has lost a race runs again, too: check that no fallback has done its work")
	}
	_, err := fmt.Fprintln(t.Out, text.String())
	return err
}

// keptLine names the failures that a retry keeps. A credential without write gets only their number.
func keptLine(kept *event.StepNames, retry event.RunID) string {
	line := "keeps " + cli.Plural(uint64(len(kept.Names)+kept.Omitted), "failure")
	if len(kept.Names) > 0 {
		line += " (" + cli.OneLine(strings.Join(kept.Names, ", ")) + ")"
	}
	return line + ": if that ends the retry, run runlog retry " + cli.OneLine(string(retry)) + " --retry-kept"
}
