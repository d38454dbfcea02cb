package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/sleep"
)

// searchCmd fills a cluster with recorded runs, and measures searches, statistics and summaries at the leader.
type searchCmd struct {
	Recorded   string        `arg:"" type:"existingfile" help:"A file with one recorded run in each line: {\"events\":[…]}. The runs are repeated."`
	Runs       int           `help:"Runs in the cluster." default:"20000"`
	ThreadRuns int           `help:"Runs in each thread." default:"100"`
	Data       string        `help:"Keep the cluster in this directory, and use it again if it is there. Default: a temporary directory." placeholder:"DIR"`
	Archived   bool          `help:"First move all runs to an archive in the cluster's directory. They stay there."`
	Prepare    bool          `help:"With --data: only create the data."`
	Writers    int           `help:"Writers that append while searches run." default:"16"`
	Searches   int           `help:"Searches that run at the same time as the writers." default:"4"`
	Rounds     int           `help:"Number of rounds. The results are their medians." default:"3"`
	Duration   time.Duration `help:"How long each measurement of appends takes." default:"3s"`
	Output     string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Validate rejects values with which nothing would be measured.
func (c *searchCmd) Validate() error {
	if c.Prepare && c.Data == "" {
		return errors.New("--prepare needs --data")
	}
	return requirePositive("runs", c.Runs, "thread-runs", c.ThreadRuns, "writers", c.Writers, "searches", c.Searches, "rounds", c.Rounds,
		"duration", int(c.Duration))
}

// searchPoint is the JSON of the measurement.
type searchPoint struct {
	Runs       int          `json:"runs"`
	Search     firstAndRest `json:"search"`
	RareSearch firstAndRest `json:"rareSearch"`
	Stats      firstAndRest `json:"stats"`
	RunList    firstAndRest `json:"runList"`
	ThreadList firstAndRest `json:"threadList"`
	Alone      float64      `json:"appendsPerSecond"`
	Searched   float64      `json:"appendsPerSecondWithSearches"`
	// Indexing is the rate while all nodes build their index again, as a part of the rate after a start with the index.
	Indexing   float64 `json:"appendsWhileIndexing"`
	PeakBytes  int64   `json:"peakBytes"`  // of the node that used most, during the searches
	IndexBytes int64   `json:"indexBytes"` // of one node
	NodeBytes  int64   `json:"nodeBytes"`  // all its files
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
func (c *searchCmd) Run(ctx context.Context, t *cli.Terminal) (err error) {
	recorded, err := readRecorded(c.Recorded)
	if err != nil {
		return err
	}
	if c.Data == "" {
		if c.Data, err = os.MkdirTemp("", "runlog-cluster-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(c.Data)) }()
	}
	// With --prepare, only --archived needs a running cluster, which moves the runs to the archive.
	if err := c.createData(ctx, recorded); err != nil || c.Prepare && !c.Archived {
		return err
	}
	p := searchPoint{Runs: c.Runs}
	var nodes []supervise.Node
	err = c.withCluster(ctx, t, func(s *searchedCluster) error {
		if err := c.prepare(ctx, s); err != nil || c.Prepare {
			return err
		}
		nodes = s.Nodes
		return c.measure(ctx, s, &p)
	})
	if err != nil || c.Prepare {
		return err
	}
	if p.Indexing, err = c.measureIndexing(ctx, t, nodes); err != nil {
		return err
	}
	return c.print(t, &p)
}

// searchedCluster is a running cluster with a client of its leader.
type searchedCluster struct {
	*supervise.Cluster
	client *client.Client
	leader string
}

// withCluster starts the cluster in c.Data, calls f, and stops the cluster.
func (c *searchCmd) withCluster(ctx context.Context, t *cli.Terminal, f func(*searchedCluster) error) (err error) {
	local, s := supervise.Local{Data: c.Data}, new(searchedCluster)
	if c.Archived {
		if local.Archive, err = filepath.Abs(supervise.ArchiveIn(c.Data)); err != nil {
			return err
		}
	}
	if s.Cluster, err = startLocal(ctx, t, local); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	if s.client, err = client.New(client.Config{Servers: []string{s.Nodes[0].URL()}, RetryFor: setupTimeout}); err != nil {
		return err
	}
	r, err := findRoles(ctx, s.client)
	if err != nil {
		return err
	}
	s.leader = r.leader
	if s.client, err = client.New(client.Config{Servers: []string{"http://" + r.leader}, RetryFor: setupTimeout}); err != nil {
		return err
	}
	return f(s)
}

// prepare returns when the cluster has nothing left to do for its runs: they are indexed, and with --archived also archived. It
// first deletes the runs that an earlier measurement of appends has left, because each search would read them.
func (c *searchCmd) prepare(ctx context.Context, s *searchedCluster) error {
	err := removeOpenRuns(ctx, s.client)
	for _, node := range s.Nodes {
		for pending := 1.0; err == nil && pending > 0; {
			if pending, err = pendingRuns(ctx, node.HTTP); err == nil && pending > 0 {
				err = sleep.For(ctx, time.Second)
			}
		}
	}
	if err != nil || !c.Archived {
		return err
	}
	status, err := s.client.SetArchive(ctx, event.ArchiveChange{Enabled: new(true), KeepLocalMs: new(int64(0))})
	// Wait until all runs are archived, and the backup has its first complete copy of the state (BaseAt).
	for err == nil && (status.WaitingRuns > 0 || status.BaseAt == nil) {
		if err = sleep.For(ctx, time.Second); err == nil {
			status, err = s.client.Archive(ctx)
		}
	}
	return errors.Join(err, sleep.For(ctx, dropCopiesTime))
}

// dropCopiesTime lets the nodes drop their copies of the last pack.
const dropCopiesTime = 3 * time.Second

// pendingRuns returns how many runs the index of a node lacks.
func pendingRuns(ctx context.Context, addr string) (float64, error) {
	metrics, err := load.Get(ctx, addr, "/metrics")
	for line := range strings.Lines(string(metrics)) {
		if value, ok := strings.CutPrefix(line, "runlog_index_pending_runs "); ok {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, errors.Join(err, errors.New("a node does not report its index"))
}

func indexDir(n supervise.Node) string { return filepath.Join(n.Dir, "state", stored.IndexFolder) }

func (c *searchCmd) measure(ctx context.Context, s *searchedCluster, p *searchPoint) error {
	p.IndexBytes, p.NodeBytes = load.DiskBytes(indexDir(s.Nodes[0])), load.DiskBytes(s.Nodes[0].Dir)
	peaks, unwatch := watchMemory(ctx, s.Nodes)
	err := c.measureReads(ctx, s.client, s.leader, p)
	if err == nil {
		err = c.measureAppends(ctx, s.client, s.leader, p)
	}
	unwatch()
	for i := range peaks {
		p.PeakBytes = max(p.PeakBytes, peaks[i].Bytes())
	}
	return err
}

// measureIndexing compares the appends after a start without the index with those after a start with it. Afterwards the nodes
// have their index again.
func (c *searchCmd) measureIndexing(ctx context.Context, t *cli.Terminal, nodes []supervise.Node) (ratio float64, err error) {
	medianRate := func(hasIndex bool) (float64, error) {
		var rates []float64
		err := c.withCluster(ctx, t, func(s *searchedCluster) error {
			// A node checks its index after a start, and a search waits for that. benchPrefix is a word that no run has.
			if hasIndex {
				if _, err := searchAll(ctx, s.client, benchPrefix()); err != nil {
					return err
				}
			}
			for range c.Rounds {
				rate, err := c.appendRate(ctx, s.client, s.leader, 0)
				if err != nil {
					return err
				}
				rates = append(rates, rate)
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
		return median(rates), nil
	}
	withIndex, err := medianRate(true)
	if err != nil {
		return 0, err
	}
	for _, n := range nodes {
		savedIndex := filepath.Join(n.Dir, "kept-index")
		if err := os.Rename(indexDir(n), savedIndex); err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(indexDir(n)), os.Rename(savedIndex, indexDir(n))) }()
	}
	withoutIndex, err := medianRate(false)
	if err != nil {
		return 0, err
	}
	return withoutIndex / withIndex, nil
}

func (c *searchCmd) print(t *cli.Terminal, p *searchPoint) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	_, err := fmt.Fprintf(t.Out, `%d runs, %d in each thread
search for a word that occurs nowhere: %v
search for a word that one run has: %v
statistics of all runs: %v
100 runs with summaries: %v
100 threads with summaries: %v
appends: %.0f/s alone, %.0f/s with %d searches (%.0f %%)
appends while indexing: %.0f %%
peak memory of a node: %d MiB
files of a node: %d MiB, of which the index has %d MiB
`, p.Runs, c.ThreadRuns, p.Search, p.RareSearch, p.Stats, p.RunList, p.ThreadList, p.Alone, p.Searched, c.Searches, 100*p.Searched/p.Alone,
		100*p.Indexing, p.PeakBytes>>20, p.NodeBytes>>20, p.IndexBytes>>20)
	return err
}

func (c *searchCmd) measureReads(ctx context.Context, cl *client.Client, leader string, p *searchPoint) error {
	list := func(path string) func() error {
		return func() error { _, err := load.Get(ctx, leader, path+"?summary=true&limit=100"); return err }
	}
	for _, m := range []struct {
		into *firstAndRest
		read func() error
	}{
		// The two lists.
		{&p.RunList, list("/v1/runs")},
		{&p.ThreadList, list("/v1/threads")},
		// benchPrefix is a random word that no run has. The word from uniqueWords occurs in exactly one run.
		{&p.Search, func() error { return c.search(ctx, cl, benchPrefix(), 0) }},
		{&p.RareSearch, func() error { return c.search(ctx, cl, uniqueWords(c.Runs / 2)[0], 1) }},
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

// search searches all runs for a word, and checks the number of hits.
func (c *searchCmd) search(ctx context.Context, cl *client.Client, word string, hits int) error {
	all, err := searchAll(ctx, cl, word)
	if err == nil && (all.ScannedRuns < uint64(c.Runs) || len(all.Hits) != hits) {
		return fmt.Errorf("a search found %d of %d hits in %d of %d runs", len(all.Hits), hits, all.ScannedRuns, c.Runs)
	}
	return err
}

// searchAll returns all pages of a search as one.
func searchAll(ctx context.Context, cl *client.Client, word string) (all event.SearchPage, err error) {
	q := event.SearchQuery{Words: word}
	for more := true; more; more = q.Cursor != "" {
		page, err := cl.Search(ctx, q)
		if err != nil {
			return all, err
		}
		all.Hits, all.ScannedRuns, q.Cursor = append(all.Hits, page.Hits...), all.ScannedRuns+page.ScannedRuns, page.Cursor
	}
	return all, nil
}

// countAll reads the statistics of all runs. If a response is not complete, it covers only the runs from its Since on, and the
// next request asks for the older ones.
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
	var rates [2][]float64 // 0: the even passes, without searches; 1: the odd passes, with them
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

// appendRate returns the appends per second while that many searches run all the time. It then deletes the writers' runs.
func (c *searchCmd) appendRate(ctx context.Context, cl *client.Client, leader string, searches int) (float64, error) {
	searching, stop := context.WithCancel(ctx)
	var g errgroup.Group
	for range searches {
		g.Go(func() error {
			for {
				if err := c.search(searching, cl, benchPrefix(), 0); searching.Err() != nil {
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
	return result.PerSecond, errors.Join(err, g.Wait(), removeOpenRuns(ctx, cl))
}
