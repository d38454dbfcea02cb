package bench

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

// TestBenchEvents: a benchmark's events have the requested size and are valid in a strict run.
func TestBenchEvents(t *testing.T) {
	t.Parallel()
	if d := benchDelta(256); len(d) != 256 {
		t.Errorf("%d bytes", len(d))
	}
	if d := benchDelta(1); !json.Valid(d) {
		t.Errorf("%s", d)
	}
	run := benchPrefix() + "-0-0"
	w := grammar.NewWalk(grammar.Progress{}, grammar.Rules{Strict: true, Run: event.RunID(run), Thread: "bench"})
	for _, body := range [][]byte{benchStart(run), benchBatch(benchDelta(256), 1), benchBatch(benchDelta(256), 10)} {
		events, err := event.ParseBody(body)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			if reason := w.Take(&e.Header); reason != "" {
				t.Fatal(reason)
			}
		}
	}
	if a, b := benchPrefix(), benchPrefix(); a == b || !strings.HasPrefix(a, "bench-") {
		t.Errorf("prefixes %s and %s", a, b)
	}
}

// TestVariedEvents: no event is repeated, in a batch or in later ones, and all keep their size.
func TestVariedEvents(t *testing.T) {
	t.Parallel()
	body, seen := benchBatch(benchDelta(101), 3), map[string]bool{}
	for range 4 {
		events, err := event.ParseBody(randomizeDeltas(body))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			if seen[string(e.Raw)] = true; len(e.Raw) != 101 {
				t.Errorf("%d bytes: %s", len(e.Raw), e.Raw)
			}
		}
	}
	if len(seen) != 12 {
		t.Errorf("%d different events, want 12", len(seen))
	}
}

// TestMedian: the median is the middle value, and for an odd count exactly that value.
func TestMedian(t *testing.T) {
	t.Parallel()
	if m := median([]float64{3, 1, 2}); m != 2 {
		t.Error(m)
	}
	if m := median(nil); m != 0 {
		t.Error(m)
	}
}

// TestGrowthTable: the table has a row for each point, with readable numbers and a bar that shows the speed.
func TestGrowthTable(t *testing.T) {
	t.Parallel()
	got := string(growthTable([]growthPoint{
		{"runs", 1, load.Result{Writers: 16, PerSecond: 4000, P50: 3 * time.Millisecond, P99: 7250 * time.Microsecond}},
		{"runs", 5, load.Result{Writers: 1, PerSecond: 0.25, P50: 2 * time.Second, P99: 2 * time.Second}},
		{"runs", 1_000_000, load.Result{Writers: 16, PerSecond: 1999.6, P50: 6 * time.Millisecond, P99: 20 * time.Millisecond}},
	}))
	want := `| runs | writers | appends/s | p50 | p99 | |
|---|---|---|---|---|---|
| 1 | 16 | 4,000 | 3.0 ms | 7.2 ms | ` + strings.Repeat("█", 30) + ` |
| 5 | 1 | 0.2 | 2000.0 ms | 2000.0 ms |  |
| 1,000,000 | 16 | 2,000 | 6.0 ms | 20.0 ms | ` + strings.Repeat("█", 15) + ` |
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// TestHostPort: the address of a node is found in both forms.
func TestHostPort(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"http://127.0.0.1:4437": "127.0.0.1:4437", "127.0.0.1:4437": "127.0.0.1:4437", "http://h:1/": "h:1"} {
		if got := hostPort(in); got != want {
			t.Errorf("%s: %s", in, got)
		}
	}
}

// TestSustainedRuns: each run of the long benchmark is complete and valid, and has the requested number of
// events. No two runs have the same text.
func TestSustainedRuns(t *testing.T) {
	t.Parallel()
	bodies := make(chan []byte, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
	}))
	defer server.Close()
	conn, err := load.Dial(hostPort(server.URL))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := sustainedCmd{Events: 25, Size: 256}
	send := c.writer(conn, hostPort(server.URL), "w", filler(1<<20+c.Size))
	var texts []string
	for _, run := range []event.RunID{"w-0", "w-1"} {
		if err := send(); err != nil {
			t.Fatal(err)
		}
		events, err := event.ParseBody(<-bodies)
		if err != nil || len(events) != c.Events {
			t.Fatalf("%d events, %v", len(events), err)
		}
		w := grammar.NewWalk(grammar.Progress{}, grammar.Rules{Strict: true, Run: run, Thread: event.ThreadID(run)})
		for _, e := range events {
			if reason := w.Take(&e.Header); reason != "" {
				t.Fatal(reason)
			}
		}
		if len(events[2].Raw) != c.Size {
			t.Errorf("a delta of %d bytes", len(events[2].Raw))
		}
		texts = append(texts, string(events[2].Raw), string(events[3].Raw))
	}
	slices.Sort(texts)
	if len(slices.Compact(texts)) != 4 {
		t.Error("the same text comes again")
	}
}

// The certificate can be of a CA that the system trusts, so the access file needs none.
func TestTrustWithoutCA(t *testing.T) {
	t.Parallel()
	if trust, err := trustIn(&client.Access{}, "https://runlog.example.com"); err != nil || trust == nil {
		t.Error(trust, err)
	}
}

// TestGrowthFromZero: a curve can begin at 0, unless the writers would have no run or no bytes to append.
func TestGrowthFromZero(t *testing.T) {
	t.Parallel()
	for of, valid := range map[string]bool{"runs": false, "size": false, "length": true, "readers": true, "leases": true} {
		c := growthCmd{Of: of, Steps: []int{0, 1}, Writers: 1, Duration: time.Second}
		if err := c.Validate(); (err == nil) != valid {
			t.Errorf("%s: %v", of, err)
		}
	}
}
