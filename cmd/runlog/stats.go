package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/stats"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/timetable"
)

// statsCmd counts runs, tool calls and tokens.
type statsCmd struct {
	cli.Connection
	cli.RunFilter
	InheritMetadata bool           `help:"Let --metadata and --agent also select the children and resumed runs whose work a matching run has begun." default:"true" negatable:"" env:"-" file:"-"`
	Interval        event.Interval `help:"Print a row for each hour or day." enum:",hour,day" default:"" env:"-" file:"-" placeholder:"hour|day"`
	TimeZone        string         `help:"Time zone of --interval, such as Europe/Berlin. Default: that of this machine." type:"word" env:"-" file:"-" placeholder:"ZONE"`
	By              event.Grouping `help:"Print a row for each tenant, agent, cause of a failure, or value of metadata.NAME." env:"-" file:"-" placeholder:"GROUPING"`
	Output          string         `short:"o" enum:"text,json,csv" default:"text" help:"text, json, or csv with --interval or --by."`
}

// Run prints the statistics.
func (c *statsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	report, err := c.newReport()
	if err != nil {
		return err
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	if err := report.Read(ctx, cl.StatsBy); err != nil {
		return err
	}
	switch c.Output {
	case "json":
		err = cli.PrintJSON(t.Out, report.Stats)
	case "csv":
		err = report.PrintCSV(t)
	default:
		err = report.PrintTables(t.Out)
	}
	if err != nil {
		return err
	}
	report.PrintNotes(t.Err)
	warnSkippedRuns(t.Err, report.Stats.ArchivedRuns)
	c.warnAboutChildren(t.Err)
	return nil
}

// newReport checks the flags, and returns the report that they describe.
func (c *statsCmd) newReport() (*stats.Report, error) {
	if err := c.By.Check(); c.By != "" && err != nil {
		return nil, cli.UsageError("--by " + err.Error())
	}
	if c.Output == "csv" && (c.Interval == "") == (c.By == "") {
		return nil, cli.UsageError("-o csv prints one table, so it needs either --interval or --by, and not both")
	}
	report := &stats.Report{Query: event.StatsQuery{RunFilter: c.Filter(), OwnValues: !c.InheritMetadata, Interval: c.Interval, By: c.By}}
	report.Zone = localZone()
	if c.TimeZone != "" {
		var err error
		if report.Zone, err = timetable.LoadZone(c.TimeZone); err != nil {
			return nil, cli.UsageError(fmt.Sprintf("--time-zone %q %v", c.TimeZone, err))
		}
	}
	if c.Interval != "" {
		report.Query.TimeZone = report.Zone.String()
	}
	return report, nil
}

// localZone returns this machine's time zone with its name, which [time.Local] lacks. It returns UTC if the name is not known.
func localZone() *time.Location {
	name, isSet := os.LookupEnv("TZ")
	if !isSet {
		name, _ = os.Readlink("/etc/localtime") // such as /usr/share/zoneinfo/Europe/Berlin
	}
	if _, inFolder, isPath := strings.Cut(name, "zoneinfo/"); isPath {
		name = inFolder
	}
	zone, err := timetable.LoadZone(strings.TrimPrefix(name, ":"))
	if err != nil {
		return time.UTC
	}
	return zone
}

// warnAboutChildren says how to count the children that a filter can leave out. A child has its own id, thread and calls.
func (c *statsCmd) warnAboutChildren(w io.Writer) {
	switch {
	case c.Thread != "":
		fmt.Fprintf(w, "Child runs are not counted. Count them with --thread-prefix %q in place of --thread.\n", c.Thread+"/")
	case c.Tool != "" || c.Prefix != "":
		fmt.Fprintln(w, "Child runs are counted only if they match the filters themselves. To include all children, select with --thread-prefix instead.")
	}
}
