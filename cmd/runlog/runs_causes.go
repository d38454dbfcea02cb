package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// The error of a run has the same message for every exception of an agent. This file reads these exceptions with further requests,
// as the list in the web UI does.

const (
	causesAtOnce = 8
	causeTimeout = 10 * time.Second
)

// listedRun is a run in the output of `runlog runs`.
type listedRun struct {
	event.Run
	Cause string `json:"cause,omitempty"`
}

func hasFailed(r listedRun) bool { return r.Status.HasError() }

// addCauses gives the failed runs their causes. It stops at the first timeout, because the other runs would wait as long.
func addCauses(ctx context.Context, cl *client.Client, runs []listedRun) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var g errgroup.Group
	g.SetLimit(causesAtOnce)
	for i := range runs {
		if hasFailed(runs[i]) && ctx.Err() == nil {
			g.Go(func() (err error) {
				runs[i].Cause, err = readCause(ctx, cl, runs[i].Run)
				if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) {
					return nil
				}
				if errors.Is(err, context.DeadlineExceeded) {
					stop()
				}
				return err
			})
		}
	}
	return g.Wait()
}

// readCause returns the exception of a run's agent. Without one, or without the permission for steps, it returns the run's error.
func readCause(ctx context.Context, cl *client.Client, run event.Run) (_ string, err error) {
	ctx, cancel := context.WithTimeout(ctx, causeTimeout)
	defer cancel()
	if run.Error == nil || projection.MayBeShortened(*run.Error) { // a list lacks the errors that only the archive has
		if run, err = cl.Run(ctx, run.RunID, client.View{}); err != nil || run.Error == nil {
			return "", err
		}
	}
	var exception string
	if run.Error.Code == "agent_failed" {
		tree, err := cl.Steps(ctx, run.RunID, client.Read{})
		if _, isProblem := errors.AsType[*client.Problem](err); err != nil && !isProblem {
			return run.Error.Message, err
		}
		exception = exceptionOf(tree.Failure)
	}
	return cmp.Or(exception, run.Error.Message, run.Error.Code), nil
}

// noteHiddenExceptions explains the list of --cause to a credential that reads some runs without their exceptions.
func noteHiddenExceptions(ctx context.Context, cl *client.Client, w io.Writer) error {
	who, err := cl.Caller(ctx)
	onlyReads := func(g event.Grant) bool {
		return slices.Contains(g.May, event.MayRead) && !slices.Contains(g.May, event.MayWrite)
	}
	if slices.ContainsFunc(who.Grants, onlyReads) {
		fmt.Fprintln(w, "Exceptions are hidden where this credential lacks the permission write. There, only --cause CODE: selects runs, and it selects all with that code.")
	}
	return err
}

// exceptionOf returns the exception with which an agent has ended in one text, or "" for nil.
func exceptionOf(f *event.AgentFailure) string {
	switch {
	case f == nil:
		return ""
	case f.Name == "" || f.Name == "Error" || strings.HasPrefix(f.Message, f.Name):
		return f.Message
	}
	return strings.TrimSuffix(f.Name+": "+f.Message, ": ")
}
