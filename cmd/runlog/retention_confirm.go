package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// confirmMaxAge asks the user for confirmation if a new maximum age would purge runs that the cluster has kept so far.
func confirmMaxAge(ctx context.Context, t *cli.Terminal, cl *client.Client, before, after event.Retention) error {
	// No confirmation is needed without a maximum age, or if the same or a shorter one is in force already. A retention that a
	// restore has suspended is not in force.
	if after.MaxAgeMs == nil || !before.Suspended && before.MaxAgeMs != nil && *before.MaxAgeMs <= *after.MaxAgeMs {
		return nil
	}
	age := time.Duration(*after.MaxAgeMs) * time.Millisecond
	cutoff := event.Time(time.Now().Add(-age).UnixMilli())
	fmt.Fprintf(t.Err, "Runs will be deleted for ever, %s after their end. Those that ended before %s go now: %s.\n",
		inWords(age), cli.Moment(cutoff), countEnded(ctx, cl, cutoff))
	yes, err := t.Confirm(ctx, "Set this retention?")
	if err == nil && !yes {
		return errors.New("not confirmed; the retention stays as it is")
	}
	return err
}

// maxCounted is how many runs are read at most, to count those that would be purged.
const maxCounted = 10_000

// countEnded says how many runs without a retention of their own have ended before a time.
func countEnded(ctx context.Context, cl *client.Client, cutoff event.Time) string {
	var seen, due uint64
	// The query selects runs by their start. A run that has ended before the cutoff has also started before it.
	for r, err := range cl.RunsWith(ctx, event.RunQuery{Until: &cutoff, Ascending: true, Limit: event.MaxRunLimit}, cli.Latest) {
		if err != nil { // an access key can have the right to set the retention, but not to read runs
			return cli.OneLine(fmt.Sprintf("their number is unknown (%v)", err))
		}
		if r.EndedAt != nil && *r.EndedAt <= cutoff && r.RetainMs == nil {
			due++
		}
		if seen++; seen == maxCounted {
			return "at least " + cli.Plural(due, "run")
		}
	}
	return cli.Plural(due, "run") + " that you can read"
}

// inWords names the unit of a duration, because people take 6m for six months.
func inWords(d time.Duration) string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		if d%unit.length == 0 {
			return cli.Plural(uint64(d/unit.length), unit.name)
		}
	}
	return d.String()
}
