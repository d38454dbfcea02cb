//go:build e2e

package crash

import (
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/tier"
)

var (
	purgeMiB   = flag.Int("purge", tier.Pick(100, 300), "how many MiB of runs TestPurgeGivesDiskBack writes and purges, at least 100")
	threadRuns = flag.Int("thread-runs", tier.Pick(2_000, 20_000), "how many runs the thread has that TestDeleteLongThread deletes")
	purgeRuns  = flag.Int("purge-runs", tier.Pick(2_000, 100_000), "how many small runs TestPurgeOfManyRuns writes and purges")
	unpurged   = flag.Duration("before-purge", tier.Pick(time.Second, 20*time.Second), "how long appends are measured before a purge")
)

// TestPurgeGivesDiskBack writes, ends and purges runs, and waits until the disks of all nodes have free space
// again. It measures how long this takes and how much it slows other appends.
func TestPurgeGivesDiskBack(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	empty := g.usage()
	writeRuns(t, g.Client, *purgeMiB)
	full := await.Value(t, "all nodes have written the runs to their states", g.usage, func(u usage) bool { return u.has(*purgeMiB) })
	t.Logf("%d MiB of events written; MiB on disk (state + log): before %s, after %s", *purgeMiB, empty, full)

	set, report := purgeBeside(t, g.Client)
	for last := time.Now(); ; time.Sleep(time.Second) { // interval of the measurement
		now := g.usage()
		if time.Since(last) > 10*time.Second {
			t.Logf("%4.0f s after: %s", time.Since(set).Seconds(), now)
			last = time.Now()
		}
		if now.below(full, *purgeMiB) {
			t.Logf("given back %.0f s after the retention was set: %s", time.Since(set).Seconds(), now)
			break
		}
		if time.Since(set) > 4*time.Minute {
			t.Errorf("still on disk after 4 minutes: %s", now)
			break
		}
	}
	report()
}

// TestPurgeOfManyRuns purges many small runs during other appends.
func TestPurgeOfManyRuns(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	g.endedRuns(*purgeRuns, "")
	set, report := purgeBeside(t, g.Client)
	for ; ; time.Sleep(100 * time.Millisecond) { // interval of the measurement
		n := 0
		for range g.Client.Runs(t.Context(), event.RunQuery{Prefix: "old-", Limit: 10}) {
			if n++; n > 1 {
				break
			}
		}
		if n <= 1 {
			break
		}
		if time.Since(set) > 8*time.Minute {
			t.Fatal("not purged after 8 minutes")
		}
	}
	t.Logf("%d runs purged in %.0f s", *purgeRuns, time.Since(set).Seconds())
	report()
}

// endedRuns writes and ends n runs. If thread is not empty, they are all in this thread.
func (g *group) endedRuns(n int, thread event.ThreadID) {
	started := []byte(`{"type":"RUN_STARTED"}`)
	if thread != "" {
		started = fmt.Appendf(nil, `{"type":"RUN_STARTED","threadId":%q}`, thread)
	}
	const writers = 200
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for r := w; r < n && !g.t.Failed(); r += writers {
				_, err := g.Client.Append(context.Background(), event.Batch{Run: event.RunID(fmt.Sprintf("old-%d", r)), Producer: &event.Producer{ID: "writer"},
					Events: []event.Event{{Raw: started}, {Raw: []byte(`{"type":"RUN_FINISHED"}`)}}})
				if err != nil {
					g.t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

// TestDeleteLongThread deletes a thread that is too large for one transaction of the store, during other
// appends. Then it restarts all nodes.
func TestDeleteLongThread(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	g.endedRuns(*threadRuns, "t")
	ctx, stop := context.WithCancel(t.Context())
	var appends []timed
	var other sync.WaitGroup
	other.Go(func() { appends = appendSteadily(ctx, t, g.Client) })
	start := time.Now()
	if err := g.Client.DeleteThread(t.Context(), "t"); err != nil {
		t.Error(err)
	}
	t.Logf("%d runs deleted in %v", *threadRuns, time.Since(start).Round(time.Millisecond))
	g.Settle("n1", "n2", "n3")
	for _, n := range g.Nodes {
		before := flushes(t, n) // the next flush may have begun before the deletion
		await.Until(t, n.ID+" has written its state", func() bool { return flushes(t, n) >= before+2 })
	}
	stop()
	other.Wait()
	t.Logf("appends of somebody else meanwhile: %s", spread(appends))
	g.Restart(g.Nodes...)
	for range g.Client.Runs(t.Context(), event.RunQuery{Prefix: "old-"}) {
		t.Fatal("a run is still there")
	}
}

// flushes returns how often a node has written its state to the disk.
func flushes(t *testing.T, n *localnode.Node) (count int) {
	t.Helper()
	_, value, _ := strings.Cut(responds(t, n, 200, "GET", "/metrics", ""), "\nrunlog_flush_seconds_count ")
	if _, err := fmt.Sscan(value, &count); err != nil {
		t.Fatalf("%s does not count its flushes: %v", n.ID, err)
	}
	return count
}

// purgeBeside measures appends, first without a purge, then while all but one of the ended runs are purged. It
// returns when the purge starts. report ends the measurement and prints the times of both parts.
func purgeBeside(t *testing.T, cl *client.Client) (set time.Time, report func()) {
	ctx, stop := context.WithCancel(t.Context())
	var appends []timed
	var other sync.WaitGroup
	other.Go(func() { appends = appendSteadily(ctx, t, cl) })
	time.Sleep(*unpurged) // measure appends without a purge
	set = time.Now()
	if err := cl.SetRetention(t.Context(), event.Retention{MaxRuns: new(int64(1))}); err != nil {
		t.Error(err)
	}
	return set, func() {
		stop()
		other.Wait()
		since := sort.Search(len(appends), func(i int) bool { return appends[i].at.After(set) })
		t.Logf("appends of somebody else: before %s; meanwhile %s", spread(appends[:since]), spread(appends[since:]))
	}
}

// timed is an append with its start and duration.
type timed struct {
	at   time.Time
	took time.Duration
}

func spread(appends []timed) string {
	if len(appends) == 0 {
		return "none"
	}
	var took []time.Duration
	for _, a := range appends {
		took = append(took, a.took)
	}
	return fmt.Sprintf("%d, %s", len(took), quantiles(took))
}

// usage is the disk space that the nodes use, in MiB.
type usage [3]struct{ state, log int64 }

func (u usage) String() string {
	return fmt.Sprintf("%d+%d %d+%d %d+%d", u[0].state, u[0].log, u[1].state, u[1].log, u[2].state, u[2].log)
}

// has reports whether the state of each node has the written data.
func (u usage) has(written int) bool {
	return min(u[0].state, u[1].state, u[2].state) >= int64(written)
}

// below reports whether each node has freed nine tenths of the written data.
func (u usage) below(full usage, written int) bool {
	for i := range u {
		if full[i].state-u[i].state < int64(written)*9/10 {
			return false
		}
	}
	return true
}

// usage adds up the blocks of all files, like du.
func (g *group) usage() (u usage) {
	size := func(dir string) (sum int64) {
		err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
			var info fs.FileInfo
			if err == nil {
				info, err = d.Info()
			}
			if err == nil {
				sum += info.Sys().(*syscall.Stat_t).Blocks * 512
			} else if !errors.Is(err, fs.ErrNotExist) { // files may be removed meanwhile
				return err
			}
			return nil
		})
		if err != nil {
			g.t.Fatal(err)
		}
		return sum >> 20
	}
	for i := range u {
		dir := g.Nodes[i].Dir
		u[i].state, u[i].log = size(filepath.Join(dir, "state")), size(filepath.Join(dir, "raft"))
	}
	return u
}

// writeRuns writes and ends runs that have 1 MiB after compression.
func writeRuns(t *testing.T, cl *client.Client, runs int) {
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			rnd := rand.NewChaCha8([32]byte{byte(w)})
			noise := make([]byte, 16<<10)
			for r := w; r < runs; r += 4 {
				run := event.RunID(fmt.Sprintf("old-%d", r))
				appendOne(t, cl, run, 0, `{"type":"RUN_STARTED"}`)
				for seq := range uint64(64) {
					_, _ = rnd.Read(noise)
					appendOne(t, cl, run, seq+1, fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":"%s"}`, base64.StdEncoding.EncodeToString(noise)))
				}
				appendOne(t, cl, run, 65, `{"type":"RUN_FINISHED"}`)
			}
		})
	}
	wg.Wait()
}

// appendSteadily appends about a hundred times per second until ctx is done. It returns the duration of each
// append.
func appendSteadily(ctx context.Context, t *testing.T, cl *client.Client) (appends []timed) {
	appendOne(t, cl, "other", 0, `{"type":"RUN_STARTED"}`)
	for seq := uint64(1); ctx.Err() == nil && !t.Failed(); seq++ {
		began := time.Now()
		appendOne(t, cl, "other", seq, fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, seq))
		appends = append(appends, timed{began, time.Since(began)})
		time.Sleep(10 * time.Millisecond) // sets the load
	}
	return appends
}
