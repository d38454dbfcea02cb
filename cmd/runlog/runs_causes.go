package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// A list of runs has no errors, because it never waits for the archive. Also, the error of a run has the same message for every
// exception of an agent. This file reads the causes with further requests, as the list in the web UI does.

const (
	causesAtOnce = 8
	causeTimeout = 10 * time.Second
)

// listedRun is a run in the output of `runlog runs`.
type listedRun struct {
	event.Run
	Cause string `json:"cause,omitempty"`
}

func hasFailed(r listedRun) bool {
	return r.Status == event.StatusFailed || r.Status == event.StatusLost
}

// addCauses gives the failed runs their causes. It stops at the first timeout, because the other runs would wait as long.
func addCauses(ctx context.Context, cl *client.Client, runs []listedRun) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var g errgroup.Group
	g.SetLimit(causesAtOnce)
	for i := range runs {
		if hasFailed(runs[i]) && ctx.Err() == nil {
			g.Go(func() (err error) {
				runs[i].Cause, err = readCause(ctx, cl, runs[i].RunID)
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
func readCause(ctx context.Context, cl *client.Client, id event.RunID) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, causeTimeout)
	defer cancel()
	run, err := cl.Run(ctx, id, client.View{})
	if err != nil || run.Error == nil {
		return "", err
	}
	var exception string
	if run.Error.Code == "agent_failed" {
		tree, err := cl.Steps(ctx, id, client.Read{})
		if _, isProblem := errors.AsType[*client.Problem](err); err != nil && !isProblem {
			return run.Error.Message, err
		}
		exception = exceptionOf(tree)
	}
	return cmp.Or(exception, run.Error.Message, run.Error.Code), nil
}

// exceptionOf returns the exception with which an agent has ended. Older runs have none, so the error of a last step stands in.
func exceptionOf(tree event.StepTree) string {
	if f := tree.Failure; f != nil {
		if f.Name == "" || f.Name == "Error" || strings.HasPrefix(f.Message, f.Name) {
			return f.Message
		}
		return strings.TrimSuffix(f.Name+": "+f.Message, ": ")
	}
	for _, step := range slices.Backward(tree.Steps) {
		beganLater := func(other event.Step) bool { return other.StartedAt > step.EndedAt }
		if step.Error != "" && step.EndedAt != 0 && !slices.ContainsFunc(tree.Steps, beganLater) {
			return step.Error
		}
	}
	return ""
}
