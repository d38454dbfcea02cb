package erase

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// Job is one erasure. It deletes schedules, threads and streams, and then asks the cluster where their content still is. Client,
// Timeout and Progress are required.
type Job struct {
	Client *client.Client
	// Prefix selects the threads, the schedules and the data of TanStack AI to delete. If it is empty, nothing is deleted.
	Prefix string
	// Streams also deletes the other plain streams with the Prefix.
	Streams bool
	// Partial accepts a Prefix that ends inside a word of an id.
	Partial bool
	// Wait erases all deleted content now, and waits for that.
	Wait bool
	// Timeout is how long the job waits for a run to end, and for a node or an archive that has a problem.
	Timeout time.Duration
	// Confirm asks a person. nil: nobody is asked.
	Confirm func(prompt string) (bool, error)
	// Progress gets a line whenever the work moves on.
	Progress io.Writer
}

// ErrDeclined means that the person did not confirm the job.
var ErrDeclined = errors.New("not confirmed; nothing was deleted")

// Run does the job. After an error, some threads can be deleted. The job can always be repeated.
func (j *Job) Run(ctx context.Context) (*Report, error) {
	report := &Report{NotReached: []string{}}
	threads, schedules, err := j.prepare(ctx, report)
	if err != nil {
		return nil, err
	}
	// A fork of a run keeps that run's events after the deletion, and the report must name the forks that this job leaves behind.
	// The cluster lists the forks of all deleted runs, without their threads. So the job reads that list now, and later reports
	// the new entries. This request only reads the state of the erasure, and does not start one (false).
	before, _ := j.requestErasure(ctx, 0, false) // the next request reports an error
	if report.Schedules = len(schedules); len(schedules) > 0 {
		if err := j.deleteSchedules(ctx, schedules); err != nil {
			return nil, err
		}
		// A schedule can have created a thread since the first list.
		if threads, err = j.list(ctx); err != nil {
			return nil, err
		}
	}
	if err := j.deleteAll(ctx, threads, report); err != nil {
		return nil, err
	}
	var whyStreamsStay map[event.StreamName]error
	if j.Prefix != "" {
		if whyStreamsStay, err = j.deleteStreams(ctx, report); err != nil {
			return nil, err
		}
	}
	deletedAt := time.Now()
	// Ask where the deleted content still is. With Wait, follow also erases it there, and waits for that.
	erasure, err := j.follow(ctx)
	switch problem, _ := errors.AsType[*client.Problem](err); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err == nil:
		report.addLocations(&erasure, j.Wait)
		report.addForks(erasure.Forks, before.Forks, j.Prefix)
	// Any failure except a missing permission.
	case problem == nil || problem.Code != event.CodeForbidden:
		report.addNotReached("the cluster did not say where the content still is: %v", err)
	// The remaining two cases are for a key without the permission. That is a failure only if the user has asked for --wait.
	case j.Wait:
		report.addNotReached("--wait needs a key that may operate the cluster")
	default:
		report.warn("This key may not observe the cluster, so nodes, archive and forks were not checked.")
	}
	if j.Prefix != "" {
		j.reportStreams(ctx, whyStreamsStay, report)
	}
	report.setDate(deletedAt)
	return report, nil
}

// prepare returns the threads and the schedules to delete, after a person has agreed.
func (j *Job) prepare(ctx context.Context, report *Report) (threads []event.ThreadSummary, schedules []event.ScheduleID, err error) {
	prompt, streams := "Erase all deleted content now?", new(streamList)
	if j.Prefix != "" {
		if err := j.checkGrants(ctx, report); err != nil {
			return nil, nil, err
		}
		if threads, err = j.list(ctx); err != nil {
			return nil, nil, err
		}
		if schedules, err = j.listSchedules(ctx); err != nil {
			return nil, nil, err
		}
		if streams, err = j.listStreams(ctx); err != nil {
			return nil, nil, err
		}
		if err := j.checkSelection(threads, schedules, streams); err != nil {
			return nil, nil, err
		}
		var runs, open uint64
		for _, t := range threads {
			runs, open = runs+t.Runs, open+uint64(len(t.ActiveRuns))
		}
		prompt = fmt.Sprintf("Delete %s with %s (%d open)%s whose id begins with %q, for ever?",
			cli.Plural(uint64(len(threads)), "thread"), cli.Plural(runs, "run"), open, andCount(len(schedules), "schedule")+andCount(len(streams.selected), "stream"), j.Prefix)
	}
	if j.Confirm == nil || len(threads)+len(schedules)+len(streams.selected) == 0 && !j.Wait {
		return threads, schedules, nil
	}
	if j.Wait {
		prompt += " An archive loses the backup of earlier states."
	}
	if yes, err := j.Confirm(prompt); err != nil {
		return nil, nil, err
	} else if !yes {
		return nil, nil, ErrDeclined
	}
	return threads, schedules, nil
}
