package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// This file prints the results of `runlog demo`, and checks that they are right.

// latest reads all that was acknowledged.
var latest = client.View{Linearizable: true}

// checkTakeover prints the transcript of a run that was taken over. It returns an error unless the transcript has the plan of
// the first host and the reply of the second, and the second host has skipped the finished steps.
func (d *scenario) checkTakeover(ctx context.Context, run event.RunID, first, second *demoHost) error {
	transcript, err := d.cluster.checker.Transcript(ctx, run, latest)
	if err != nil {
		return err
	}
	fmt.Fprintf(d.out, "\n  The transcript:\n")
	var got []string
	for _, m := range transcript.Messages {
		got = append(got, m.Text())
		role := cli.OneLine(m.Role)
		for _, line := range wrap(m, 80) {
			fmt.Fprintf(d.out, "    %-9s  %s\n", role, line)
			role = ""
		}
	}
	// The field did has a host's last report of each kind. The reports of the plan and the reply contain the model's text.
	if want := []string{firstUserMessage, first.did[didPlan].Text, toolResult, second.did[didReply].Text}; !slices.Equal(got, want) {
		return fmt.Errorf("the transcript of run %s is not %q", run, want)
	}
	// The second host must not plan again. If the first host had begun its reply, the tool had finished, and must not run
	// again either. The method has returns a function, which tells whether the host has sent such a report.
	if second.has(didPlan)() || first.has(didReply)() && second.has(didTool)() {
		return fmt.Errorf("%s has repeated a finished step", second.name)
	}
	// d.read has the events that the live reader has got.
	fmt.Fprintf(d.out, "\n  %s: no finished step ran twice; %s read live, each once and in order\n", d.gutter.good("one conversation"), cli.Plural(uint64(len(d.read)), "event"))
	return nil
}

// wrap returns a message as lines of at most width characters.
func wrap(m client.Message, width int) []string {
	lines := wrapText(cli.OneLine(m.Text()), width)
	for _, c := range m.ToolCalls {
		lines = append(lines, wrapText(cli.OneLine("→ "+c.Function.Name+" "+c.Function.Arguments), width)...)
	}
	return lines
}

func wrapText(text string, width int) []string {
	var lines []string
	var line []rune
	for word := range strings.FieldsSeq(text) {
		if len(line) > 0 && len(line)+1+len([]rune(word)) > width {
			lines, line = append(lines, string(line)), nil
		}
		if len(line) > 0 {
			line = append(line, ' ')
		}
		for line = append(line, []rune(word)...); len(line) > width; line = line[width:] {
			lines = append(lines, string(line[:width]))
		}
	}
	if len(line) > 0 {
		lines = append(lines, string(line))
	}
	return lines
}

// checkLost prints how the cluster ended a run. It returns an error if the cluster did not end it.
func (d *scenario) checkLost(ctx context.Context, run event.RunID) error {
	if err := d.checkStatus(ctx, run, event.StatusLost); err != nil {
		return err
	}
	tools, err := d.cluster.checker.Tools(ctx, run, latest)
	if err != nil {
		return err
	}
	for _, c := range tools.ToolCalls {
		if c.Status != "interrupted" {
			return fmt.Errorf("tool call %s is %s", c.ToolCallID, c.Status)
		}
		fmt.Fprintf(d.out, "\n  The cluster ended the run %.1f s after the kill; %s is %s.\n", d.took.Seconds(), cli.OneLine(c.Name), cli.OneLine(string(c.Status)))
	}
	return nil
}

func (d *scenario) checkStatus(ctx context.Context, run event.RunID, want event.Status) error {
	r, err := d.cluster.checker.Run(ctx, run, latest)
	if err != nil {
		return err
	}
	if r.Status != want {
		return fmt.Errorf("run %s is %s, not %s", run, r.Status, want)
	}
	return nil
}

func (d *scenario) heading(text string) {
	fmt.Fprintf(d.out, "\n%s\n\n", d.gutter.bold(text))
}

// say prints a line about a host.
func (d *scenario) say(who, what string) {
	d.screen.Interrupt() // ends the line that the reader is printing
	fmt.Fprintf(d.out, "  %s  %s\n", d.gutter.bold(who), cli.OneLine(what))
}
