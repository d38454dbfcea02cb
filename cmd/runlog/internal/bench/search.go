package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/internal/sleep"
)

// searchCmd fills a new cluster with recorded runs, and measures searches, statistics and summaries at the leader.
type searchCmd struct {
	Recorded   string        `arg:"" type:"existingfile" help:"A file with one recorded run in each line: {\"events\":[…]}. The runs are repeated."`
	Runs       int           `help:"Runs in the cluster." default:"20000"`
	ThreadRuns int           `help:"Runs in each thread." default:"100"`
	Writers    int           `help:"Writers that append while searches run." default:"16"`
	Searches   int           `help:"Searches that run at the same time as the writers." default:"4"`
	Rounds     int           `help:"Number of rounds. The results are their medians." default:"3"`
	Duration   time.Duration `help:"How long each measurement of appends takes." default:"3s"`
	Output     string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Validate rejects values with which nothing would be measured.
func (c *searchCmd) Validate() error {
	return positives("runs", c.Runs, "thread-runs", c.ThreadRuns, "writers", c.Writers, "searches", c.Searches, "rounds", c.Rounds,
		"duration", int(c.Duration))
}

// searchPoint is the JSON of the measurement.
type searchPoint struct {
	Runs       int          `json:"runs"`
	Search     firstAndRest `json:"search"`
	Stats      firstAndRest `json:"stats"`
	RunList    firstAndRest `json:"runList"`
	ThreadList firstAndRest `json:"threadList"`
	Alone      float64      `json:"appendsPerSecond"`
	Searched   float64      `json:"appendsPerSecondWithSearches"`
	PeakBytes  int64        `json:"peakBytes"` // of the node that used most, after the runs were written
}

// firstAndRest has the time of the first request, and the median of the following ones.
type firstAndRest struct {
	First time.Duration `json:"first"`
	Later time.Duration `json:"later"`
}

func (t firstAndRest) String() string {
	return fmt.Sprintf("first %v, later %v", t.First.Round(100*time.Microsecond), t.Later.Round(100*time.Microsecond))
}

// Run measures and prints the results.
func (c *searchCmd) Run(ctx context.Context, t *cli.Terminal) error {
	recorded, err := readRecorded(c.Recorded)
	if err != nil {
		return err
	}
	cluster, err := startCluster(ctx, t, "")
	if err != nil {
		return err
	}
	defer cluster.Stop()
	cl, err := client.New(client.Config{Servers: []string{cluster.Nodes[0].URL()}, RetryFor: benchPatience})
	if err != nil {
		return err
	}
	r, err := findRoles(ctx, cl)
	if err != nil {
		return err
	}
	if cl, err = client.New(client.Config{Servers: []string{"http://" + r.leader}, RetryFor: benchPatience}); err != nil {
		return err
	}
	if err := c.fill(ctx, cl, recorded); err != nil {
		return err
	}
	p := searchPoint{Runs: c.Runs}
	peaks, unwatch := watchMemory(ctx, cluster.Nodes)
	err = c.measureReads(ctx, cl, r.leader, &p)
	if err == nil {
		err = c.measureAppends(ctx, cl, r.leader, &p)
	}
	if unwatch(); err != nil {
		return err
	}
	for i := range peaks {
		p.PeakBytes = max(p.PeakBytes, peaks[i].Bytes())
	}
	return errors.Join(c.print(t, &p), cluster.Stop())
}

func (c *searchCmd) print(t *cli.Terminal, p *searchPoint) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	_, err := fmt.Fprintf(t.Out, `%d runs, %d in each thread
search for a word that occurs nowhere: %v
statistics of all runs: %v
100 runs with summaries: %v
100 threads with summaries: %v
appends: %.0f/s alone, %.0f/s with %d searches (%.0f %%)
peak memory of a node: %d MiB
`, p.Runs, c.ThreadRuns, p.Search, p.Stats, p.RunList, p.ThreadList, p.Alone, p.Searched, c.Searches, 100*p.Searched/p.Alone, p.PeakBytes>>20)
	return err
}

// readRecorded returns the events of each recorded run.
func readRecorded(path string) (runs [][]event.Event, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for lines := json.NewDecoder(f); ; {
		var line struct{ Events []json.RawMessage }
		if err := lines.Decode(&line); err == io.EOF && len(runs) > 0 {
			return runs, nil
		} else if err != nil || len(line.Events) == 0 {
			return nil, fmt.Errorf("%s: run %d: %w", path, len(runs)+1, cmp.Or(err, errors.New("it has no events")))
		}
		events, err := withoutRunIDs(line.Events)
		if err != nil {
			return nil, fmt.Errorf("%s: run %d: %w", path, len(runs)+1, err)
		}
		runs = append(runs, events)
	}
}

// withoutRunIDs returns a run's events up to its end, without the ids of the run and its thread.
func withoutRunIDs(recorded []json.RawMessage) (events []event.Event, err error) {
	for _, raw := range recorded {
		var members map[string]json.RawMessage
		if err := json.Unmarshal(raw, &members); err != nil {
			return nil, err
		}
		typ := string(members["type"])
		if strings.HasPrefix(typ, `"RUN_`) {
			delete(members, "runId")
			delete(members, "threadId")
			if raw, err = rawjson.Marshal(members); err != nil {
				return nil, err
			}
		}
		if events = append(events, event.Event{Raw: raw}); typ == `"RUN_FINISHED"` || typ == `"RUN_ERROR"` {
			break
		}
	}
	return events, nil
}

// recordedPrefix begins the ids of the recorded runs.
const recordedPrefix = "recorded-"

// settleTime lets the nodes write the new runs to their databases.
const settleTime = 2 * time.Second

func (c *searchCmd) fill(ctx context.Context, cl *client.Client, recorded [][]event.Event) error {
	g, filling := errgroup.WithContext(ctx)
	g.SetLimit(64)
	for i := 0; i < c.Runs && filling.Err() == nil; i++ {
		g.Go(func() error {
			id := event.RunID(fmt.Sprint(recordedPrefix, i))
			_, err := cl.CreateRun(filling, client.NewRun{
				RunID: id, ThreadID: event.ThreadID(fmt.Sprint("thread-", i/c.ThreadRuns)), Started: new(false), Grammar: event.GrammarLenient,
			})
			if err == nil {
				_, err = cl.Append(filling, event.Batch{Run: id, Producer: &event.Producer{ID: "bench"}, Events: recorded[i%len(recorded)]})
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return sleep.For(ctx, settleTime)
}

// measureReads measures the lists first, because statistics would fill the cache of summaries.
func (c *searchCmd) measureReads(ctx context.Context, cl *client.Client, leader string, p *searchPoint) error {
	list := func(path string) func() error {
		return func() error { _, err := load.Get(ctx, leader, path+"?summary=true&limit=100"); return err }
	}
	for _, m := range []struct {
		into *firstAndRest
		read func() error
	}{
		{&p.RunList, list("/v1/runs")},
		{&p.ThreadList, list("/v1/threads")},
		{&p.Search, func() error { return c.searchAll(ctx, cl) }},
		{&p.Stats, func() error { return countAll(ctx, cl) }},
	} {
		var times []float64
		for range 1 + c.Rounds {
			start := time.Now()
			if err := m.read(); err != nil {
				return err
			}
			times = append(times, float64(time.Since(start)))
		}
		*m.into = firstAndRest{First: time.Duration(times[0]), Later: time.Duration(median(times[1:]))}
	}
	return nil
}

// searchAll searches all runs for a word that they do not contain.
func (c *searchCmd) searchAll(ctx context.Context, cl *client.Client) error {
	q, scanned := event.SearchQuery{Words: benchPrefix()}, 0
	for more := true; more; more = q.Cursor != "" {
		page, err := cl.Search(ctx, q)
		if err != nil {
			return err
		}
		scanned, q.Cursor = scanned+int(page.ScannedRuns), page.Cursor
	}
	if scanned < c.Runs {
		return fmt.Errorf("a search read only %d of %d runs", scanned, c.Runs)
	}
	return nil
}

func countAll(ctx context.Context, cl *client.Client) error {
	for f := (event.RunFilter{Since: new(event.Time)}); ; {
		stats, err := cl.Stats(ctx, f)
		if err != nil || stats.Complete {
			return err
		}
		f.Until = &stats.Since
	}
}

// measureAppends measures appends without and with searches in turn.
func (c *searchCmd) measureAppends(ctx context.Context, cl *client.Client, leader string, p *searchPoint) error {
	var rates [2][]float64
	for i := range 2 * c.Rounds {
		rate, err := c.appendRate(ctx, cl, leader, i%2*c.Searches)
		if err != nil {
			return err
		}
		rates[i%2] = append(rates[i%2], rate)
	}
	p.Alone, p.Searched = median(rates[0]), median(rates[1])
	return nil
}

func (c *searchCmd) appendRate(ctx context.Context, cl *client.Client, leader string, searches int) (float64, error) {
	searching, stop := context.WithCancel(ctx)
	var g errgroup.Group
	for range searches {
		g.Go(func() error {
			for {
				if err := c.searchAll(searching, cl); searching.Err() != nil {
					return nil
				} else if err != nil {
					return err
				}
			}
		})
	}
	appends := appendCmd{Batch: 1, Size: 256, Duration: c.Duration}
	result, err := appends.measure(ctx, cl, c.Writers, []string{leader})
	stop()
	if err == nil && result.FirstErr != "" {
		err = fmt.Errorf("append: %s", result.FirstErr)
	}
	return result.PerSecond, errors.Join(err, g.Wait())
}
