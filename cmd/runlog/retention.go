package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// This file has two commands: `runlog cluster retention` for all ended runs, and `runlog retain` for one run.

// clusterRetentionCmd prints or changes how long ended runs are kept.
type clusterRetentionCmd struct {
	cli.Connection
	MaxAge      string `help:"Delete runs this long after their end: 720h, 30d. m means minutes. none: no limit." type:"word" placeholder:"DURATION"`
	MaxRuns     string `help:"Keep only this number of ended runs, the latest ones. none: no limit." type:"word" placeholder:"NUMBER"`
	ForgetAfter string `help:"Forget the ids of deleted and purged runs after this time, which must be above 24h. never: keep the ids." type:"word" placeholder:"DURATION"`
	Yes         bool   `help:"Do not ask on a terminal." env:"-"`
	Output      string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// forgetWarning is printed when the user sets --forget-after. The programs that it names fail only much later.
const forgetWarning = `warning: in %s, the first id is forgotten, and epochs then no longer begin at 1. Programs that always send "Run-Epoch: 1" are then fenced.
"--forget-after never" prevents this only until then.
`

// Run changes the retention if a flag is set, and prints the current one.
func (c *clusterRetentionCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if _, err := c.change(event.Retention{}); err != nil {
		return err // check the flags before the first request
	}
	connect, changes := c.Connect, c.MaxAge != "" || c.MaxRuns != "" || c.ForgetAfter != ""
	if changes {
		connect = c.ConnectToOne
	}
	cl, err := connect(ctx, t)
	if err != nil {
		return err
	}
	r, err := cl.Retention(ctx)
	if err != nil {
		return err
	}
	if changes {
		before := r
		if r, err = c.change(r); err != nil {
			return err
		}
		// On a terminal, ask first if the new maximum age would delete runs that were kept so far.
		if !c.Yes && cli.IsKeyboard(t.In) {
			if err := confirmMaxAge(ctx, t, cl, before, r); err != nil {
				return err
			}
		}
		if err := cl.SetRetention(ctx, r); err != nil {
			return err
		}
		r.Suspended = false // a restore suspends the retention, and setting it again ends that
	}
	if c.ForgetAfter != "" && r.ForgetAfterMs != nil {
		fmt.Fprintf(t.Err, forgetWarning, days(*r.ForgetAfterMs))
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, r)
	}
	age, runs := "none", "none"
	if r.MaxAgeMs != nil {
		age = days(*r.MaxAgeMs)
	}
	if r.MaxRuns != nil {
		runs = strconv.FormatInt(*r.MaxRuns, 10)
	}
	fmt.Fprintf(t.Out, "ended runs: max age %s, max runs %s\n", age, runs)
	if r.ForgetAfterMs != nil {
		fmt.Fprintf(t.Out, "ids of deleted runs: forgotten after %s\n", days(*r.ForgetAfterMs))
	}
	if r.Suspended {
		fmt.Fprintln(t.Out, "suspended because the cluster was restored or recovered; set the retention again to continue")
	}
	return nil
}

// change returns r with the values of the flags.
func (c *clusterRetentionCmd) change(r event.Retention) (_ event.Retention, err error) {
	if c.MaxAge != "" {
		if r.MaxAgeMs, err = parseDurationMs(c.MaxAge, "none"); err != nil {
			return r, cli.UsageError("--max-age " + err.Error() + ", or none")
		}
	}
	if c.ForgetAfter != "" {
		if r.ForgetAfterMs, err = parseDurationMs(c.ForgetAfter, "never"); err != nil {
			return r, cli.UsageError("--forget-after " + err.Error() + ", or never")
		}
		if ms := r.ForgetAfterMs; ms != nil && *ms <= (24*time.Hour).Milliseconds() {
			return r, cli.UsageError("--forget-after must be above 24h, because tickets and changes name a run for so long")
		}
	}
	if c.MaxRuns != "" {
		r.MaxRuns, err = parseCount(c.MaxRuns)
	}
	return r, err
}

func parseCount(s string) (*int64, error) {
	if s == "none" {
		return nil, nil
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 1 {
		return nil, cli.UsageError("--max-runs must be a number, at least 1, or none")
	}
	return &n, nil
}

// retainCmd sets how long one run is kept after its end.
type retainCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	Term  string      `arg:"" type:"word" help:"How long to keep the run after its end: 720h, 30d or forever. default: the cluster's retention applies."`
	cli.Connection
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run changes the run's retention and prints it.
func (c *retainCmd) Run(ctx context.Context, t *cli.Terminal) error {
	forever := event.RetainForever
	// ms is the run's retention in milliseconds, or the special value for "forever". nil means that the cluster's retention applies.
	ms := &forever
	if c.Term != "forever" {
		var err error
		if ms, err = parseDurationMs(c.Term, "default"); err != nil {
			return cli.UsageError("the term " + err.Error() + ", forever or default")
		}
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	run, err := cl.Retain(ctx, c.RunID, ms)
	switch {
	case err != nil:
		return err
	case c.Output == "json":
		return cli.PrintJSONLine(t.Out, run)
	case run.RetainMs == nil:
		fmt.Fprintf(t.Out, "%s is kept according to the cluster's retention\n", cli.OneLine(string(run.RunID)))
	case *run.RetainMs == event.RetainForever:
		fmt.Fprintf(t.Out, "%s is kept for ever\n", cli.OneLine(string(run.RunID)))
	default:
		fmt.Fprintf(t.Out, "%s is kept for %s after its end\n", cli.OneLine(string(run.RunID)), days(*run.RetainMs))
	}
	return nil
}

// parseDurationMs parses a duration such as 720h or 30d, and returns it in milliseconds. absent is the word with which the user
// gives no duration, such as "none". For this word, the result is nil.
func parseDurationMs(s, absent string) (*int64, error) {
	if s == absent {
		return nil, nil
	}
	d, err := time.ParseDuration(s)
	if n, whole := strings.CutSuffix(s, "d"); whole {
		var count int64
		count, err = strconv.ParseInt(n, 10, 32)
		// A time.Duration overflows a little above 100,000 days.
		d = min(time.Duration(count), 100_000) * 24 * time.Hour
	}
	if err != nil || d < 0 {
		return nil, fmt.Errorf("must be a duration such as 720h or 30d")
	}
	ms := d.Milliseconds()
	return &ms, nil
}

// days formats milliseconds, in days if possible.
func days(ms int64) string {
	const day = 24 * 60 * 60 * 1000
	if ms > 0 && ms%day == 0 {
		return strconv.FormatInt(ms/day, 10) + "d"
	}
	return (time.Duration(ms) * time.Millisecond).String()
}
