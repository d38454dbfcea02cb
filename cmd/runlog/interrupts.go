package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
)

// interruptsCmd is `runlog interrupts`, which lists interrupts and decides on them.
type interruptsCmd struct {
	List   interruptsListCmd   `cmd:"" default:"withargs" help:"List the interrupts that wait for a decision, the newest first. This is the default."`
	Decide interruptsDecideCmd `cmd:"" help:"Decide on the open interrupts of a run. This creates the run that carries the decisions out."`
}

// interruptsListCmd lists interrupts. See [threadsCmd] for the tags of its filters.
type interruptsListCmd struct {
	cli.Connection
	Status event.InterruptStatus `help:"Only interrupts with this status: pending, expired, resolved or cancelled." enum:"pending,expired,resolved,cancelled" default:"pending" env:"-" file:"-"`
	Thread event.ThreadID        `help:"Only those of this thread." env:"-" file:"-" placeholder:"ID"`
	Prefix string                `help:"Only those of threads whose id begins with this text." env:"-" file:"-" placeholder:"TEXT"`
	Agent  event.AgentName       `type:"word" help:"Only those of the agent with this name." env:"-" file:"-" placeholder:"NAME"`
	Max    int                   `help:"Maximum number of interrupts. 0: all." default:"100"`
	Output string                `short:"o" enum:"text,json" default:"text" help:"text, or json: one interrupt per line."`
}

// Run prints the listing.
func (c *interruptsListCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Max < 0 {
		return cli.UsageError("--max must not be negative")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	n := 0
	q := event.InterruptQuery{Status: c.Status, ThreadID: c.Thread, Prefix: c.Prefix, Agent: c.Agent, Outcomes: true}
	// Each page reads its threads for the outcomes, so pages are large. One interrupt beyond the maximum shows that there are more.
	if q.Limit = event.MaxRunLimit; c.Max > 0 && c.Max < q.Limit {
		q.Limit = c.Max + 1
	}
	for i, err := range cl.InterruptsWith(ctx, q, cli.Latest) {
		if err != nil {
			return err
		}
		if n++; c.Max > 0 && n > c.Max {
			fmt.Fprintln(t.Err, "There are more interrupts. --max 0 lists all.")
			break
		}
		if c.Output == "text" {
			printInterrupt(t.Out, &i, n > 1)
		} else if err := cli.PrintJSONLine(t.Out, i); err != nil {
			return err
		}
	}
	if n == 0 && c.Output == "text" {
		fmt.Fprintf(t.Err, "There is no %s interrupt.\n", c.Status)
	}
	return nil
}

// interruptsOf returns the interrupts with which a run has ended, as they are now.
func interruptsOf(ctx context.Context, cl *client.Client, run *event.Run, read client.Read) ([]event.Interrupt, error) {
	thread, err := cl.Thread(ctx, run.ThreadID, client.ThreadQuery{Messages: new(0), Limit: 1, Read: read})
	return slices.DeleteFunc(thread.Interrupts, func(i event.Interrupt) bool { return i.RunID != run.RunID }), err
}

// decisionName returns the name by which a decision refers to an interrupt. It changes when the interrupt reopens, so that a repeated
// command decides nothing.
func decisionName(i *event.Interrupt) string {
	if len(i.EarlierDecisions) == 0 {
		return i.InterruptID
	}
	return i.InterruptID + "@" + strconv.Itoa(len(i.EarlierDecisions))
}

// printInterrupt prints what the card of the web UI shows. It shortens nothing, because a person approves what it prints. Each value
// has one line, so that none can look like another field.
func printInterrupt(w io.Writer, i *event.ListedInterrupt, follows bool) {
	if follows {
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "run %s, interrupt %s\n", cli.OneLine(string(i.RunID)), cli.OneLine(decisionName(&i.Interrupt)))
	field := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "  %-9s %s\n", name+":", cli.OneLine(value))
		}
	}
	raised := gjson.ParseBytes(i.Interrupt.Interrupt)
	field("thread", string(i.ThreadID))
	field("agent", string(i.Agent))
	field("asked", cli.Clock(i.AskedAt))
	field("expires", raised.Get("expiresAt").Str)
	field("message", cmp.Or(raised.Get("message").String(), raised.Get("reason").String()))
	if interrupts.TermsOf(i.Interrupt.Interrupt).NeedsWrite {
		field("needs", "write")
	}
	if i.ToolCall != nil {
		field("call", i.ToolCall.Name+"("+i.ToolCall.Arguments+")")
	}
	if i.ResultRunID != "" {
		field("outcome", fmt.Sprintf("%s in run %s", i.CallOutcome, i.ResultRunID))
	} else {
		field("outcome", string(i.CallOutcome))
	}
	for _, d := range i.EarlierDecisions {
		field("earlier", describeEarlierDecision(&d))
	}
	if i.Verdict != "" || i.ByRunID != "" {
		field("decision", describeDecision(i.Verdict, i.Response, i.ByRunID))
	}
}

func describeDecision(verdict event.Verdict, payload []byte, run event.RunID) string {
	text := cmp.Or(string(verdict), "resolved")
	if verdict == event.VerdictMixed {
		text = "partly approved"
	}
	if run != "" { // the cluster cancels an interrupt without a run
		text += " in run " + string(run)
	}
	if len(payload) == 0 {
		return text
	}
	return text + " with " + gjson.GetBytes(payload, "@ugly").Raw
}

func describeEarlierDecision(d *event.EarlierDecision) string {
	end := "was " + string(d.RunStatus)
	if d.RunStatus == event.StatusFailed {
		end = "failed"
	}
	if d.Begun {
		return fmt.Sprintf("%s. A host began that run, and it %s", describeDecision(d.Verdict, d.Response, d.RunID), end)
	}
	return fmt.Sprintf("%s. It was not carried out: that run %s before a host began it", describeDecision(d.Verdict, d.Response, d.RunID), end)
}
