package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/prompt"
)

// transcriptCmd prints the messages of a run or a thread: for people, as JSON or Markdown, or in the form of a model's API.
type transcriptCmd struct {
	RunID event.RunID `arg:"" optional:"" name:"run" help:"The run's id."`
	cli.Connection
	view
	Thread event.ThreadID `help:"Print the newest branch of this thread. With -o json, the messages of all its runs." placeholder:"ID"`
	Head   event.RunID    `help:"With --thread: the branch that ends with this run." placeholder:"RUN"`
	Output string         `short:"o" enum:"text,json,markdown,openai,responses,anthropic,gemini" default:"text" help:"text, json or markdown. openai, responses, anthropic and gemini: the messages for that API."`
}

// Run prints the transcript.
func (c *transcriptCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	switch {
	case (c.RunID == "") == (c.Thread == ""):
		return cli.UsageError("give either a run or --thread")
	case c.Thread == "" && c.Head != "":
		return cli.UsageError("--head requires --thread")
	case c.Thread != "" && c.At != nil:
		return cli.UsageError("--at requires a run")
	case c.Output == "markdown":
		return c.markdown(ctx, cl, t)
	case c.Thread != "":
		return c.thread(ctx, cl, t)
	}
	tr, err := cl.Transcript(ctx, c.RunID, c.view.view())
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, tr)
	}
	if c.Output != "text" {
		return c.printForProvider(t.Out, tr.Messages)
	}
	// With these, the outcomes are those of "runlog tools".
	calls, err := (&toolsCmd{RunID: c.RunID, view: c.view}).ofRun(ctx, cl, t.Err)
	if err == nil {
		printTranscript(t.Out, tr.Messages, calls.outcomes())
	}
	return err
}

// markdown prints the file that the web UI downloads.
func (c *transcriptCmd) markdown(ctx context.Context, cl *client.Client, t *cli.Terminal) (err error) {
	var file []byte
	if c.Thread == "" {
		file, err = cl.RunMarkdown(ctx, c.RunID, c.view.view())
	} else {
		file, err = c.threadMarkdown(ctx, cl, t.Err)
	}
	if err == nil {
		_, err = t.Out.Write(file)
	}
	return err
}

func (c *transcriptCmd) threadMarkdown(ctx context.Context, cl *client.Client, notes io.Writer) ([]byte, error) {
	read := c.view.view().Read
	thread, err := cl.Thread(ctx, c.Thread, client.ThreadQuery{Messages: new(0), Limit: 1, Read: read})
	if err != nil {
		return nil, err
	}
	noteIfEmpty(notes, &thread)
	return cl.ThreadMarkdown(ctx, c.Thread, c.Head, read)
}

// noteIfEmpty helps with a misspelt id, which the API reads as a thread without runs.
func noteIfEmpty(w io.Writer, thread *client.Thread) {
	if len(thread.Runs) == 0 {
		fmt.Fprintf(w, "thread %s has no run\n", cli.OneLine(string(thread.ThreadID)))
	}
}

// printForProvider prints messages in the form of a model's API.
func (c *transcriptCmd) printForProvider(w io.Writer, messages []client.Message) error {
	raw := make([]json.RawMessage, len(messages))
	for i, m := range messages {
		raw[i] = m.Raw
	}
	r := prompt.ForProvider(raw, prompt.EnvelopeFormat(c.Output))
	return cli.PrintJSON(w, struct {
		System   string            `json:"system,omitempty"`
		Messages []json.RawMessage `json:"messages"`
	}{r.System, r.Messages})
}

// thread prints the transcript of a thread. The text form also lists the interrupts that wait for a decision, and
// the queue.
func (c *transcriptCmd) thread(ctx context.Context, cl *client.Client, t *cli.Terminal) error {
	thread, err := cl.Thread(ctx, c.Thread, client.ThreadQuery{Head: c.Head, Read: c.view.view().Read})
	if err != nil {
		return err
	}
	// scope has the tool calls of the messages.
	last, scope := c.Head, event.ScopeBranch
	if c.Head != "" {
		thread.Messages, err = c.branch(ctx, cl, t.Err)
	} else if c.Output != "json" {
		last, scope, err = c.keepNewestBranch(ctx, cl, &thread)
	}
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, struct {
			ThreadID event.ThreadID     `json:"threadId"`
			Cursor   string             `json:"cursor"`
			Messages []client.Message   `json:"messages"`
			Queued   []client.QueuedRun `json:"queued,omitempty"`
		}{thread.ThreadID, thread.Cursor.String(), thread.Messages, thread.Queued})
	}
	noteIfEmpty(t.Err, &thread)
	if c.Output != "text" {
		return c.printForProvider(t.Out, thread.Messages)
	}
	var calls toolHistory
	if last != "" {
		if calls.ToolHistory, err = cl.Tools(ctx, last, client.View{Scope: scope, Read: c.view.view().Read}); err != nil {
			return err
		}
	}
	printTranscript(t.Out, thread.Messages, calls.outcomes())
	printOpenWork(t.Out, &thread)
	return nil
}

// printOpenWork prints what a thread waits for.
func printOpenWork(w io.Writer, thread *client.Thread) {
	for _, i := range thread.Interrupts {
		if i.Status == event.InterruptPending {
			fmt.Fprintf(w, "\nwaiting for a decision on %s (run %s)\n", cli.OneLine(i.InterruptID), cli.OneLine(string(i.RunID)))
		}
	}
	if r := thread.ActiveRun; r != nil && r.Wait != nil {
		fmt.Fprintf(w, "\nrun %s %s\n", cli.OneLine(string(r.RunID)), cli.Waits(*r))
	} else if r != nil {
		fmt.Fprintf(w, "\nrun %s is still running\n", cli.OneLine(string(r.RunID)))
	}
	for _, r := range thread.Queued {
		fmt.Fprintf(w, "\nrun %s is queued\n", cli.OneLine(string(r.RunID)))
		for _, m := range r.Messages {
			fmt.Fprintln(w, cli.Indent(cli.Printable(m.Text())))
		}
	}
}

// branch returns the messages of the branch that ends at the head.
func (c *transcriptCmd) branch(ctx context.Context, cl *client.Client, notes io.Writer) ([]client.Message, error) {
	branch, err := cl.Branch(ctx, c.Head, c.view.view())
	if branch.MissingRunID != "" {
		fmt.Fprintf(notes, "the branch follows the run %s, which the thread does not have\n", cli.OneLine(string(branch.MissingRunID)))
	}
	return branch.Messages, err
}

// keepNewestBranch removes the replies that the user has replaced from the messages of a thread. Such an edit starts a new branch of
// the thread. The newest branch ends at the newest run that has had its turn. It returns that run, and the scope of the messages.
func (c *transcriptCmd) keepNewestBranch(ctx context.Context, cl *client.Client, thread *client.Thread) (event.RunID, event.Scope, error) {
	newest := slices.IndexFunc(thread.Runs, hasHadTurn)
	if newest < 0 {
		return "", event.ScopeThread, nil
	}
	last := thread.Runs[newest].RunID
	branch, err := cl.Branch(ctx, last, c.view.view())
	if err != nil || branch.MissingRunID != "" { // a run of the branch does not exist any more, so all messages stay
		return last, event.ScopeThread, err
	}
	thread.Messages = branch.Messages
	return last, event.ScopeBranch, nil
}

// hasHadTurn is false for a run that has ended in the queue of its thread, or is still in it.
func hasHadTurn(r event.Run) bool {
	return !r.Skipped && (r.Wait == nil || r.Wait.For != event.WaitThread)
}

// printTranscript prints messages for people: the role, the text, and the tool calls with their outcomes.
func printTranscript(w io.Writer, messages []client.Message, outcomes map[string]event.CallOutcome) {
	for i, m := range messages {
		if i > 0 {
			fmt.Fprintln(w)
		}
		if m.ToolCallID != "" {
			fmt.Fprintf(w, "%s (%s)%s\n", cli.OneLine(m.Role), cli.OneLine(m.ToolCallID), resultMark(m, outcomes[m.ToolCallID]))
		} else {
			fmt.Fprintln(w, cli.OneLine(m.Role))
		}
		if text := m.Text(); text != "" {
			fmt.Fprintln(w, cli.Indent(cli.Printable(text)))
		} else if len(m.Content) > 0 && m.Content[0] == '{' { // an activity: its content is a JSON object
			fmt.Fprintln(w, cli.Indent(cli.Printable(string(m.Content))))
		}
		for _, call := range m.ToolCalls {
			fmt.Fprintf(w, "  → %s(%s)  [%s]%s\n", cli.OneLine(call.Function.Name), cli.OneLine(call.Function.Arguments), cli.OneLine(call.ID),
				outcomeMark(outcomes[call.ID]))
		}
	}
}

// outcomeMark is empty for a success, and for a call that no tool history has.
func outcomeMark(outcome event.CallOutcome) string {
	if outcome == "" || outcome == event.CallSucceeded {
		return ""
	}
	return " " + cli.OneLine(string(outcome))
}

// resultMark follows the heading of a result.
func resultMark(result client.Message, outcome event.CallOutcome) string {
	switch own := cli.FailedMark(result.Raw); {
	case outcome == "", outcome == event.CallFailed && own != "":
		return own
	case outcome == event.CallSucceeded && own != "":
		return own + ", but the call has succeeded in another run"
	}
	return outcomeMark(outcome)
}

// view has the flags of commands that read a run at an offset.
type view struct {
	At           *uint64 `help:"Include only the events before this offset." placeholder:"OFFSET"`
	Linearizable bool    `help:"Include everything that was acknowledged before this read."`
}

func (v *view) view() client.View {
	r := client.View{Linearizable: v.Linearizable}
	if v.At != nil {
		at := event.Offset(*v.At)
		r.At = &at
	}
	return r
}
