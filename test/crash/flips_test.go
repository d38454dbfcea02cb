//go:build e2e

package crash

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/diskfault"
	"github.com/runlog/runlog/internal/test/tier"
)

var (
	flips    = flag.Int("flips", tier.Pick(6, 200), "how many files TestRottenBits damages")
	flipSeed = flag.Uint64("flip-seed", tier.Pick(tier.SeedOffset+1, 0), "which ones; 0: any")
)

// rotten lists the kinds of files in a node's directory.
var rotten = []struct{ kind, pattern string }{
	{"table", "state/db-*/*.sst"},
	{"memtable log", "state/db-*/*.mem"},
	{"value log", "state/db-*/*.vlog"},
	{"MANIFEST", "state/db-*/MANIFEST"},
	{"KEYREGISTRY", "state/db-*/KEYREGISTRY"},
	{"CURRENT", "state/CURRENT"},
	{"log segment", "raft/wal/*.wal"},
	{"log directory", "raft/wal/wal-meta.db"},
	{"log in bbolt", "raft/log.db"}, // with RUNLOG_LOG_STORE=bolt
	{"log mark", "raft/log-mark"},
	{"vote", "raft/vote.*"},
	{"snapshot", "raft/snapshots/*/meta"},
	{"identity", "node.*"},
}

// The possible outcomes of damage to a file, in the order of the table.
const (
	harmless = "nothing wrong" // all data was correct
	repaired = "repaired itself"
	advised  = "said what to do"
)

// TestRottenBits damages one file of one node at a time, while the node is down or running. It then reads
// everything from that node. Each response must be correct, or there is no response. At the end the node has
// repaired itself, or has said what its operator must do.
func TestRottenBits(t *testing.T) {
	t.Parallel()
	seed := *flipSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("-flips %d -flip-seed %d", *flips, seed)
	f := newFlipper(t, rand.New(rand.NewPCG(seed, 0)))
	outcomes := map[string]map[string]int{}
	for k := range *flips {
		kind, outcome := f.draw(k)
		if outcomes[kind] == nil {
			outcomes[kind] = map[string]int{}
		}
		outcomes[kind][outcome]++
		if t.Failed() {
			t.Fatalf("-flips %d -flip-seed %d", *flips, seed)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(outcomes)) {
		o := outcomes[kind]
		t.Logf("| %s | %d | %d | %d |", kind, o[harmless], o[repaired], o[advised])
	}
}

type flipper struct {
	*group
	t     *testing.T
	rnd   *rand.Rand
	sups  []*Supervised
	runs  map[event.RunID][]string
	plain string // the content of the plain stream
}

func newFlipper(t *testing.T, rnd *rand.Rand) *flipper {
	f := &flipper{group: prepareGroup(t, t.TempDir(), 3), t: t, rnd: rnd, runs: map[event.RunID][]string{}}
	for _, n := range f.Nodes {
		f.sups = append(f.sups, Supervise(t, n, "--bootstrap", f.Members()))
	}
	for _, n := range f.Nodes {
		n.WaitReady()
	}
	f.Connect()
	for i := range 5 {
		f.write(event.RunID(fmt.Sprintf("ended-%d", i)), 200, true)
	}
	f.stream(http.MethodPut, "")
	f.grow()
	return f
}

// write creates a run with events and ends it.
func (f *flipper) write(run event.RunID, n int, end bool) {
	f.t.Helper()
	var raws []string
	if len(f.runs[run]) == 0 {
		raws = append(raws, `{"type":"RUN_STARTED"}`)
	}
	for range n {
		raws = append(raws, fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":"%x"}`, f.rnd.Uint64()))
	}
	if end {
		raws = append(raws, `{"type":"RUN_FINISHED"}`)
	}
	b := event.Batch{Run: run, Producer: &event.Producer{ID: "w", Seq: uint64(len(f.runs[run]))}}
	if len(f.runs[run]) > 0 {
		b.Producer.ID = event.ProducerID(fmt.Sprintf("w%d", len(f.runs[run])))
		b.Producer.Seq = 0
	}
	for _, raw := range raws {
		b.Events = append(b.Events, event.Event{Raw: []byte(raw)})
	}
	if _, err := f.Client.Append(f.t.Context(), b); err != nil {
		f.t.Fatal(err)
	}
	f.runs[run] = append(f.runs[run], raws...)
}

// grow appends to an open run, so that the test notices a state without its latest changes.
func (f *flipper) grow() {
	f.t.Helper()
	f.write("open", 20, false)
	f.write(event.RunID(fmt.Sprintf("new-%d", len(f.runs))), 20, false)
	f.stream(http.MethodPost, fmt.Sprintf("%x\n", f.rnd.Uint64()))
}

// stream writes to the plain stream through any node that accepts it.
func (f *flipper) stream(method, text string) {
	f.t.Helper()
	await.Until(f.t, "a plain stream takes "+method, func() bool {
		for _, n := range f.Nodes {
			req, err := http.NewRequest(method, n.URL()+"/v1/stream/plain", strings.NewReader(text))
			if err != nil {
				f.t.Fatal(err)
			}
			req.Header.Set("Content-Type", "text/plain")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				continue
			}
			resp.Body.Close()
			if resp.StatusCode < 300 {
				f.plain += text
				return true
			}
		}
		return false
	})
}

// draw damages one file and follows the node until the outcome is known.
func (f *flipper) draw(k int) (kind, outcome string) {
	s := f.sups[f.rnd.IntN(len(f.sups))]
	live := f.rnd.IntN(3) == 0
	orderly := f.rnd.IntN(2) == 0
	f.grow()
	if orderly { // a clean stop flushes everything to a table; later writes are in the log of the memtable
		s.Down(true)
		s.Up()
		s.WaitReady()
		f.grow()
	}
	if !live {
		s.Down(orderly && f.rnd.IntN(2) == 0)
	}
	f.grow()
	kind, path := f.pick(s)
	fault := f.harm(path, live)
	logged, before, began := len(s.logSince(f.t, 0)), f.repairs(s), time.Now()
	if !live {
		s.Up()
	}
	outcome = f.see(s, logged, before, live)
	if live && outcome == harmless { // no damage was seen so far, but a start reads more
		s.Down(false)
		s.Up()
		outcome = f.see(s, logged, before, false)
	}
	f.t.Logf("%d: %s, live %v: %s %s: %s after %.1f s%s", k, s.ID, live, strings.TrimPrefix(path, s.Dir), fault, outcome,
		time.Since(began).Seconds(), reason(s.logSince(f.t, logged)))
	if outcome == advised {
		f.replace(s)
	}
	// Otherwise the next repair would have to wait. This happens only in this test, which damages one node
	// after another.
	if err := os.Remove(filepath.Join(s.Dir, "repairs.json")); err != nil && !errors.Is(err, os.ErrNotExist) {
		f.t.Fatal(err)
	}
	return kind, outcome
}

// reason returns the logged reason for the node's repair.
func reason(log []byte) string {
	for line := range strings.Lines(string(log)) {
		if _, after, ok := strings.Cut(line, "repairing this node from "); ok {
			return " from " + after
		}
	}
	return ""
}

func (f *flipper) pick(s *Supervised) (kind, path string) {
	for {
		r := rotten[f.rnd.IntN(len(rotten))]
		paths, err := filepath.Glob(filepath.Join(s.Dir, r.pattern))
		if err != nil {
			f.t.Fatal(err)
		}
		if len(paths) > 0 {
			return r.kind, paths[f.rnd.IntN(len(paths))]
		}
	}
}

// harm changes a bit of a file, truncates it or removes it. While the process is running it only changes a bit,
// because damaged disks do nothing else.
func (f *flipper) harm(path string, live bool) string {
	f.t.Helper()
	used, err := diskfault.Written(path)
	if err != nil {
		f.t.Fatal(err)
	}
	if used == 0 {
		return "is empty"
	}
	at := int64(f.rnd.IntN(int(used)))
	switch fault := f.rnd.IntN(8); {
	case fault == 0 && !live:
		return fmt.Sprintf("removed, %v", os.Remove(path))
	case fault <= 2 && !live:
		return fmt.Sprintf("cut from %d to %d bytes, %v", used, at, os.Truncate(path, at))
	}
	bit := f.rnd.IntN(8)
	if err := diskfault.Flip(path, at, bit); err != nil {
		f.t.Fatal(err)
	}
	return fmt.Sprintf("bit %d of byte %d of %d flipped", bit, at, used)
}

// see reads everything from the node until one pass without errors, and returns the outcome.
func (f *flipper) see(s *Supervised, logged int, before string, live bool) (outcome string) {
	f.t.Helper()
	whole := 0
	await.NoError(f.t, s.ID+" is whole", func() error {
		err := f.readAll(f.t.Context(), s)
		if err == nil {
			whole++
		}
		switch {
		case f.t.Failed():
			f.t.Fatalf("%s gave a wrong answer", s.ID)
		case strings.Contains(string(s.logSince(f.t, logged)), "runlog cluster remove"):
			outcome = advised
		case err == nil && f.repairs(s) != before:
			outcome = repaired
		case err == nil && (!live || whole == 3):
			outcome = harmless
		default:
			return cmp.Or(err, errors.New("too few passes without errors"))
		}
		return nil
	})
	return outcome
}

func (f *flipper) repairs(s *Supervised) string {
	b, err := os.ReadFile(filepath.Join(s.Dir, "repairs.json"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		f.t.Fatal(err)
	}
	return string(b)
}

// readAll reads all data from one node. An error means that the node did not respond. A wrong response fails the
// test.
func (f *flipper) readAll(ctx context.Context, s *Supervised) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	cl, err := client.New(client.Config{Servers: []string{s.URL()}, RetryFor: 2 * time.Second})
	if err != nil {
		return err
	}
	for run, want := range f.runs {
		page, err := cl.Events(ctx, run, client.EventsQuery{Limit: 10000, Linearizable: true})
		if err != nil {
			var p *client.Problem
			if errors.As(err, &p) && p.Status < 500 || errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) {
				f.t.Errorf("%s says of %s: %v", s.ID, run, err)
			}
			return err
		}
		got := make([]string, len(page.Records))
		for i, r := range page.Records {
			got[i] = string(r.Raw)
		}
		if !slices.Equal(got, want) {
			f.t.Errorf("%s answers with %d events of %s, not with the %d there are", s.ID, len(got), run, len(want))
		}
	}
	return f.readStream(ctx, s)
}

func (f *flipper) readStream(ctx context.Context, s *Supervised) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL()+"/v1/stream/plain?offset=-1", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= 500:
		return errors.New(resp.Status)
	case resp.StatusCode != http.StatusOK || string(b) != f.plain:
		f.t.Errorf("%s answers %s with %d bytes of the plain stream, not with the %d there are", s.ID, resp.Status, len(b), len(f.plain))
	}
	return nil
}

// replace does what the node has asked its operator to do.
func (f *flipper) replace(s *Supervised) {
	f.t.Helper()
	s.Down(false)
	f.Run("cluster", "remove", s.ID, "--server", f.Servers())
	s.Wipe()
	s.args = []string{"--join", f.Servers()}
	s.Up()
	s.WaitReady()
}
