package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/continuation"
)

// stepsCmd prints why a run has failed, and its steps.
type stepsCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	Linearizable bool   `help:"Include everything that was acknowledged before this read."`
	Output       string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run prints the cause first, and then the tree.
func (c *stepsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	tree, err := cl.Steps(ctx, c.RunID, client.Read{Linearizable: c.Linearizable})
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, tree)
	}
	// The next two reads can reach another node. It must have at least the events from which the tree was made.
	same := client.View{MinOffset: tree.Tail}
	run, err := cl.Run(ctx, c.RunID, same)
	if err != nil {
		return err
	}
	tools, err := callsOfSteps(ctx, cl, c.RunID, tree.Steps, same)
	if err != nil {
		return err
	}
	printCause(t.Out, run, &tree, tools)
	if err := printSteps(t.Out, tree, tools); err != nil {
		return err
	}
	if !run.Status.HasError() {
		return nil
	}
	if names := retryNames(ctx, cl, run, tree.Steps); len(names) > 0 {
		fmt.Fprintf(t.Out, "\nNames for runlog retry --from:\n  %s\n", strings.Join(names, "\n  "))
	}
	return nil
}

// callsOfSteps returns the calls to which the steps of a run can belong. After an approval, that can be a call of an earlier run.
func callsOfSteps(ctx context.Context, cl *client.Client, id event.RunID, steps []event.Step, view client.View) ([]client.ToolCall, error) {
	own, err := cl.Tools(ctx, id, view)
	hasEarlierCall := func(s event.Step) bool {
		return s.ToolCallID != "" && !slices.ContainsFunc(own.ToolCalls, func(c client.ToolCall) bool { return c.ToolCallID == s.ToolCallID })
	}
	if err != nil || !slices.ContainsFunc(steps, hasEarlierCall) {
		return own.ToolCalls, err
	}
	shared, _ := cl.Tools(ctx, id, client.View{At: &own.Offset, Related: true}) // without them, a step keeps its own label
	for i := range shared.RelatedCalls {
		shared.RelatedCalls[i].ToolCallID = idInEvents(shared.RelatedCalls[i])
	}
	return append(shared.RelatedCalls, own.ToolCalls...), nil
}

// retryNames returns the names that `runlog retry --from` accepts for a failed run: those of the agent's top-level steps. If the run
// is itself a retry, the steps of the runs before it come first, as far as these runs can be read.
func retryNames(ctx context.Context, cl *client.Client, run event.Run, steps []event.Step) (names []string) {
	for run.RetryOf != "" {
		tree, err := cl.Steps(ctx, run.RetryOf, client.Read{})
		if err == nil {
			run, err = cl.Run(ctx, run.RetryOf, client.View{})
		}
		if err != nil {
			break
		}
		steps = append(tree.Steps, steps...)
	}
	for _, s := range steps {
		// CanCutAt is false for inner steps, and for those that a client package makes for its own bookkeeping.
		if name := cli.OneLine(s.Name); continuation.CanCutAt(s.Name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func printCause(w io.Writer, run event.Run, tree *event.StepTree, calls []client.ToolCall) {
	fmt.Fprintf(w, "run %s: %s", cli.OneLine(string(run.RunID)), run.Status)
	if run.RetryOf != "" {
		fmt.Fprintf(w, " (a retry of %s)", cli.OneLine(string(run.RetryOf)))
	}
	fmt.Fprintln(w)
	switch failure := tree.Failure; {
	case failure != nil:
		fmt.Fprintln(w, withStack(strings.TrimPrefix(failure.Name+": "+failure.Message, ": "), failure.Stack))
		if failure.Step != "" {
			fmt.Fprintln(w, cli.Indent("in the step "+failedStepText(tree, calls)))
		}
	case run.Error != nil:
		fmt.Fprintln(w, withStack(strings.TrimPrefix(run.Error.Code+": "+run.Error.Message, ": "), ""))
	}
}

// failedStepOf returns the step of a tree's failure. It is empty if the tree lacks that step.
func failedStepOf(tree *event.StepTree) event.Step {
	if at := slices.IndexFunc(tree.Steps, func(s event.Step) bool { return s.Name == tree.Failure.Step }); at >= 0 {
		return tree.Steps[at]
	}
	return event.Step{}
}

// failedStepText names the step of a tree's failure, or is empty. The step of a call begins with its tool: "refund (tool:c1#1)".
func failedStepText(tree *event.StepTree, calls []client.ToolCall) string {
	text, callID := tree.Failure.Step, failedStepOf(tree).ToolCallID
	for _, call := range slices.Backward(calls) { // a run's own call hides an earlier one with its id
		if call.ToolCallID == callID && call.Name != "" {
			text = fmt.Sprintf("%s (%s)", call.Name, text)
			break
		}
	}
	if tree.Failure.StepGuessed {
		text += " (a guess)"
	}
	return cli.OneLine(text)
}

// withStack returns an error as indented lines. Most stacks contain the message.
func withStack(message, stack string) string {
	if !strings.Contains(stack, message) {
		stack = message + "\n" + stack
	}
	return cli.Indent(cli.Printable(stack))
}

// stepTable prints steps as the rows of a table.
type stepTable struct {
	to       io.Writer
	children map[string][]event.Step // by the name of the step around them
	tools    map[string]string       // the names, by the id of the call
}

func printSteps(w io.Writer, tree event.StepTree, calls []client.ToolCall) error {
	if len(tree.Steps) == 0 {
		fmt.Fprintln(w, "\nThe run has no steps.")
		return nil
	}
	if tree.StepsOmitted > 0 {
		fmt.Fprintf(w, "\nLeft out: %s.\n", cli.Plural(uint64(tree.StepsOmitted), "older step"))
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	table := stepTable{tw, map[string][]event.Step{}, map[string]string{}}
	for _, s := range tree.Steps {
		table.children[s.Parent] = append(table.children[s.Parent], s)
	}
	for _, call := range calls {
		table.tools[call.ToolCallID] = call.Name
	}
	fmt.Fprintln(tw, "\nSTEP\tSTATUS\tTOOK\tHOST\tTOKENS\tRESULT")
	table.print("", 0)
	if err := tw.Flush(); err != nil {
		return err
	}
	// Below the table, print the errors that do not fit into their row, or that have a stack.
	for _, s := range tree.Steps {
		if s.Status == event.StepFailed && (s.Stack != "" || cli.Shorten(s.Error, resultWidth) != s.Error) {
			fmt.Fprintf(w, "\nstep %s\n%s\n", cli.OneLine(s.Name), withStack(s.Error, s.Stack))
		}
	}
	return nil
}

// resultWidth is the number of characters of a result in a row.
const resultWidth = 60

// print prints the steps inside the step with the name parent, and those inside them. "" is the top level. A step with several
// attempts has a further row for each attempt.
func (t stepTable) print(parent string, depth int) {
	indent := strings.Repeat("  ", min(depth, 20))
	for _, s := range t.children[parent] {
		label := s.Label
		if name := t.tools[s.ToolCallID]; name != "" && s.ToolCallID != "" {
			kind, _, _ := strings.Cut(s.Label, ":")
			label = kind + " " + name
		}
		last := s.Attempts[len(s.Attempts)-1]
		t.row(indent+cli.Shorten(label, 40), statusCell(s), tookCell(s.StartedAt, s.EndedAt), last.Host, tokensCell(s.Usage), resultCell(s))
		for i, a := range s.Attempts {
			// An attempt without an error that is not the last one was cut off: it has stored no outcome, as when its host dies.
			status := "cut off"
			if a.Error != "" {
				status = "failed"
			} else if i == len(s.Attempts)-1 {
				status = statusCell(s)
			}
			if len(s.Attempts) > 1 {
				t.row(fmt.Sprintf("%s· attempt %d", indent, s.AttemptsOmitted+i+1), status, tookCell(a.StartedAt, a.EndedAt), a.Host, "", a.Error)
			}
		}
		t.print(s.Name, depth+1)
	}
}

func (t stepTable) row(name, status, took string, host event.HolderID, tokens, result string) {
	fmt.Fprintf(t.to, "%s\t%s\t%s\t%s\t%s\t%s\n", name, status, took, cmp.Or(cli.Shorten(string(host), 24), "–"), cmp.Or(tokens, "–"),
		cmp.Or(cli.Shorten(result, resultWidth), "–"))
}

func statusCell(s event.Step) string {
	if s.Status == event.StepCutOff {
		return "cut off"
	}
	return cli.OneLine(string(s.Status))
}

func tookCell(from, to event.Time) string {
	if to == 0 {
		return "–"
	}
	return (time.Duration(to-from) * time.Millisecond).String()
}

func resultCell(s event.Step) string {
	switch {
	case s.Status == event.StepWaiting && s.Until != 0:
		return "until " + cli.Clock(s.Until)
	case s.Result != nil:
		return *s.Result
	}
	return s.Error
}

// tokensCell returns a text such as "gpt-5 1200 in (800 cached), 40 out".
func tokensCell(usage []json.RawMessage) string {
	var models []string
	for _, raw := range usage {
		var u event.ModelUsage
		_ = json.Unmarshal(raw, &u) // the node has made it
		cached := ""
		if u.CachedInputTokens > 0 {
			cached = " (" + strconv.FormatUint(u.CachedInputTokens, 10) + " cached)"
		}
		models = append(models, strings.TrimSpace(fmt.Sprintf("%s %d in%s, %d out", cli.Shorten(u.Model, 30), u.InputTokens, cached, u.OutputTokens)))
	}
	return strings.Join(models, "; ")
}
