package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// stateCmd prints the shared state after a run. The embedded view adds the flags --at and --linearizable.
type stateCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	view
	Scope  string `enum:"branch,run" default:"branch" env:"-" file:"-" help:"branch: the state that the frontend has. run: only this run's changes, applied to {}."`
	Output string `short:"o" enum:"text,json" default:"text" help:"text: only the state. json: with its offset."`
}

// Run prints the state. Both output forms are JSON.
func (c *stateCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	view := c.view.view()
	view.Scope = map[string]event.Scope{"branch": event.ScopeBranch, "run": event.ScopeRun}[c.Scope]
	s, err := cl.State(ctx, c.RunID, view)
	if view.Scope == event.ScopeBranch && err != nil {
		view.Scope = event.ScopeRun
		cause := cli.OneLine(err.Error())
		if mayNotReadThread(err) {
			cause = "the credential may not read the run's thread"
		}
		if s, err = cl.State(ctx, c.RunID, view); err == nil {
			fmt.Fprintf(t.Err, "This state lacks what earlier runs have set: %s\n", cause)
		}
	}
	if err != nil {
		return err
	}
	if s.MissingRunID != "" {
		fmt.Fprintf(t.Err, "The thread does not have the run %s. So this state lacks what was set up to that run.\n", cli.OneLine(string(s.MissingRunID)))
	}
	if s.DeletedRuns > 0 {
		fmt.Fprintf(t.Err, "The thread does not have %s any more. So this state can lack what earlier runs have set.\n", cli.Plural(s.DeletedRuns, "earlier run"))
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, s)
	}
	return cli.PrintJSON(t.Out, s.State)
}

// mayNotReadThread reports whether a read of a branch can have failed because the credential covers only the run. A credential for other
// threads gets "not found".
func mayNotReadThread(err error) bool {
	problem, isProblem := errors.AsType[*client.Problem](err)
	return isProblem && problem.Code == event.CodeForbidden || errors.Is(err, event.ErrRunNotFound)
}
