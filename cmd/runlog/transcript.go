package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

// transcriptCmd prints the messages of a run or a thread: for people, as JSON or Markdown, or in the form of a model's API.
type transcriptCmd struct {
	RunID event.RunID `arg:"" optional:"" name:"run" help:"The run's id."`
	cli.Connection
	view
	Thread event.ThreadID `help:"Print the newest branch of this thread. With -o json, the messages of all its runs." placeholder:"ID"`
	Head   event.RunID    `help:"With --thread: only this run and its chain of parents." placeholder:"RUN"`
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
	return c.print(t.Out, "Run", string(c.RunID), tr.Messages)
}

// print prints the messages of a run or a thread in any form except json.
func (c *transcriptCmd) print(w io.Writer, kind, id string, messages []client.Message) error {
	raw := make([]json.RawMessage, len(messages))
	for i, m := range messages {
		raw[i] = m.Raw
	}
	switch c.Output {
	case "text":
		printTranscript(w, messages)
		return nil
	case "markdown":
		_, err := w.Write(export.Markdown(kind, id, raw))
		return err
	}
	r := projection.ForProvider(raw, projection.EnvelopeFormat(c.Output))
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
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, struct {
			ThreadID event.ThreadID     `json:"threadId"`
			Cursor   string             `json:"cursor"`
			Messages []client.Message   `json:"messages"`
			Queued   []client.QueuedRun `json:"queued,omitempty"`
		}{thread.ThreadID, thread.Cursor.String(), thread.Messages, thread.Queued})
	}
	if len(thread.Runs) == 0 {
		fmt.Fprintf(t.Err, "thread %s has no run\n", cli.OneLine(string(c.Thread)))
	}
	if c.Head == "" {
		if thread.Messages, err = c.newestBranch(ctx, cl, &thread); err != nil {
			return err
		}
	}
	if err := c.print(t.Out, "Thread", string(c.Thread), thread.Messages); err != nil || c.Output != "text" {
		return err
	}
	for _, i := range thread.Interrupts {
		if i.Status == event.InterruptPending {
			fmt.Fprintf(t.Out, "\nwaiting for a decision on %s (run %s)\n", cli.OneLine(i.InterruptID), cli.OneLine(string(i.RunID)))
		}
	}
	if r := thread.ActiveRun; r != nil && r.Wait != nil {
		fmt.Fprintf(t.Out, "\nrun %s %s\n", cli.OneLine(string(r.RunID)), cli.Waits(*r))
	} else if r != nil {
		fmt.Fprintf(t.Out, "\nrun %s is still running\n", cli.OneLine(string(r.RunID)))
	}
	for _, r := range thread.Queued {
		fmt.Fprintf(t.Out, "\nrun %s is queued\n", cli.OneLine(string(r.RunID)))
		for _, m := range r.Messages {
			fmt.Fprintln(t.Out, cli.Indent(cli.Printable(m.Text())))
		}
	}
	return nil
}

// newestBranch returns the messages of a thread without the replies that the user has replaced. Such an edit starts a new branch of
// the thread. The newest branch ends at the newest run that has had its turn. thread.Runs has the newest run first.
func (c *transcriptCmd) newestBranch(ctx context.Context, cl *client.Client, thread *client.Thread) ([]client.Message, error) {
	for _, r := range thread.Runs {
		if !hasHadTurn(r) {
			continue
		}
		branch, err := cl.Branch(ctx, r.RunID, c.view.view())
		if err != nil || branch.MissingRunID == "" {
			return branch.Messages, err
		}
		break // a run of the branch does not exist any more, so use all messages of the thread
	}
	return thread.Messages, nil
}

// hasHadTurn is false for a run that has ended in the queue of its thread, or is still in it.
func hasHadTurn(r event.Run) bool {
	return !r.Skipped && (r.Wait == nil || r.Wait.For != event.WaitThread)
}

// printTranscript prints messages for people: the role, the text, and the tool calls.
func printTranscript(w io.Writer, messages []client.Message) {
	for i, m := range messages {
		if i > 0 {
			fmt.Fprintln(w)
		}
		if m.ToolCallID != "" {
			fmt.Fprintf(w, "%s (%s)%s\n", cli.OneLine(m.Role), cli.OneLine(m.ToolCallID), cli.FailedMark(m.Raw))
		} else {
			fmt.Fprintln(w, cli.OneLine(m.Role))
		}
		if text := m.Text(); text != "" {
			fmt.Fprintln(w, cli.Indent(cli.Printable(text)))
		} else if len(m.Content) > 0 && m.Content[0] == '{' { // an activity: its content is a JSON object
			fmt.Fprintln(w, cli.Indent(cli.Printable(string(m.Content))))
		}
		for _, call := range m.ToolCalls {
			fmt.Fprintf(w, "  → %s(%s)  [%s]\n", cli.OneLine(call.Function.Name), cli.OneLine(call.Function.Arguments), cli.OneLine(call.ID))
		}
	}
}

// view has the flags of commands that read a run at an offset.
type view struct {
	At           *uint64 `help:"Include only the events before this offset." placeholder:"OFFSET"`
	Linearizable bool    `help:"Include everything that was acknowledged before this read."`
}

func (v *view) view() client.View {
	r := client.View{Read: client.Read{Linearizable: v.Linearizable}}
	if v.At != nil {
		at := event.Offset(*v.At)
		r.At = &at
	}
	return r
}
