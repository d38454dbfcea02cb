package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/importer"
	"github.com/runlog/runlog/event"
)

// importCmd loads recorded streams as runs.
type importCmd struct {
	Files []string `arg:"" name:"file" sep:"none" help:"Files of events: one per line, a JSON array or a saved event stream. - means standard input."`
	cli.Connection
	Prefix string `help:"Put this text before all run and thread ids." placeholder:"P"`
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json. Both print one line per run."`
}

// Run imports all files that can be read. It fails if a file or a run could not be imported.
func (c *importCmd) Run(ctx context.Context, t *cli.Terminal) error {
	// The "x" stands for the rest of an id, because the prefix can be empty.
	if len(c.Prefix) > importer.MaxPrefixBytes || event.CheckID("prefix", c.Prefix+"x") != nil {
		return cli.UsageError(fmt.Sprintf("--prefix must have at most %d bytes, and no control characters", importer.MaxPrefixBytes))
	}
	cl, err := c.ConnectWithRetries(ctx, t, appendTimeout)
	if err != nil {
		return err
	}
	r := &importReport{t: t, json: c.Output == "json", files: len(c.Files), progressAt: time.Now()}
	err = importer.Import{Client: cl, Prefix: c.Prefix, Stdin: t.In}.Run(ctx, c.Files, r.add)
	if !r.json {
		fmt.Fprintln(t.Out, r.summary())
	}
	switch {
	case errors.Is(err, context.Canceled):
		return errors.New("the import was interrupted. To continue, repeat the command")
	case err != nil:
		return fmt.Errorf("%w. To continue, repeat the command", err)
	case r.failed > 0:
		return cli.ErrReported
	}
	return nil
}

// progressEvery is how often a long import says how far it is.
const progressEvery = 2 * time.Second

// importReport prints the results of an import, and counts them.
type importReport struct {
	t    *cli.Terminal
	json bool

	files, begun int       // the number of all files, and of those that have a result
	file         string    // of the last result
	progressAt   time.Time // when the progress was last shown

	// runs and events count what this import has written. lenient counts those of its runs that break the strict grammar. present
	// counts the runs that an earlier import has written completely, and failed the runs and files with an error.
	runs, lenient, events, present, failed uint64
}

func (r *importReport) add(result importer.Result) {
	r.count(result)
	if result.Err != nil {
		what := result.File
		if result.RunID != "" {
			what += ": run " + string(result.RunID)
		}
		fmt.Fprintln(r.t.Err, cli.OneLine(fmt.Sprintf("runlog: %s: %v", what, result.Err)))
	}
	if r.json {
		printImportJSON(r.t.Out, result)
	} else if result.Err == nil {
		printImported(r.t.Out, result)
	}
	if time.Since(r.progressAt) >= progressEvery {
		r.progressAt = time.Now()
		fmt.Fprintf(r.t.Err, "file %d of %d: %s\n", r.begun, r.files, r.summary())
	}
}

func (r *importReport) count(result importer.Result) {
	if result.File != r.file {
		r.file, r.begun = result.File, r.begun+1
	}
	switch {
	case result.Err != nil:
		r.failed++
	case result.Added == 0:
		r.present++
	default:
		r.runs, r.events = r.runs+1, r.events+uint64(result.Added)
		if result.Grammar == event.GrammarLenient {
			r.lenient++
		}
	}
}

func (r *importReport) summary() string {
	parts := []string{fmt.Sprintf("%s with %s imported", cli.Plural(r.runs, "run"), cli.Plural(r.events, "event"))}
	if r.lenient > 0 {
		parts = append(parts, fmt.Sprintf("%d of them lenient", r.lenient))
	}
	if r.present > 0 {
		parts = append(parts, fmt.Sprintf("%d already there", r.present))
	}
	if r.failed > 0 {
		parts = append(parts, cli.Plural(r.failed, "error"))
	}
	return strings.Join(parts, ", ")
}

func printImported(w io.Writer, result importer.Result) {
	what := cli.Plural(uint64(result.Events), "event")
	switch {
	case result.Added == 0:
		what, result.Notes = "already there", nil
	case result.Added < result.Events:
		what = fmt.Sprintf("the last %d of %s", result.Added, what)
	}
	line := fmt.Sprintf("%s: run %s: %s", result.File, result.RunID, what)
	fmt.Fprintln(w, cli.OneLine(strings.Join(append([]string{line}, result.Notes...), "; ")))
}

func printImportJSON(w io.Writer, result importer.Result) {
	line := struct {
		importer.Result
		Error string `json:"error,omitempty"`
	}{Result: result}
	if result.Err != nil {
		line.Error = result.Err.Error()
	}
	_ = cli.PrintJSONLine(w, line) // main reports an output that fails
}
