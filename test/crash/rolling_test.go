//go:build e2e

package crash

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// TestRollingRestart restarts each node in turn, like a supervisor, during writes and tails through all nodes.
// The client reports no failure, and no event is lost, duplicated or out of order. The test also counts
// failures of callers that try only once, like curl.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var writing, tailing, once sync.WaitGroup
	acked, seen := make([][]string, writers), make([][]string, writers)
	for w := range writers {
		run := event.RunID(fmt.Sprintf("run-%d", w))
		urls := strings.Split(g.Servers(), ",")
		cl, err := client.New(client.Config{Servers: slices.Concat(urls[w%3:], urls[:w%3]), RetryFor: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		appendOne(t, cl, run, 0, `{"type":"RUN_STARTED"}`)
		writing.Go(func() { acked[w] = writeUntil(ctx, t, cl, run) })
		tailing.Go(func() { seen[w] = tail(t.Context(), t, cl, run) })
	}
	var tries, refused, broken, failed atomic.Int64
	g.Connect()
	for _, n := range g.Nodes {
		appendOne(t, g.Client, onceRun(n.URL()), 0, `{"type":"RUN_STARTED"}`)
		once.Go(func() {
			for ctx.Err() == nil {
				tries.Add(1)
				switch status, err := appendPlainly(ctx, n.URL()); {
				case errors.Is(err, syscall.ECONNREFUSED):
					refused.Add(1)
				case err != nil && ctx.Err() == nil:
					broken.Add(1)
					t.Logf("%s: %v", n.ID, err)
				case err == nil && status >= 400:
					failed.Add(1)
					t.Logf("%s answered %d", n.ID, status)
				}
			}
		})
	}
	for range 2 {
		for _, n := range g.Nodes {
			n.Stop()
			n.Serve("--bootstrap", g.Members())
			n.WaitReady()
		}
	}
	stop()
	writing.Wait()
	once.Wait()
	tailing.Wait()
	total := 0
	for w := range writers {
		total += len(acked[w])
		if got := fmt.Sprint(seen[w]); got != fmt.Sprint(acked[w]) {
			t.Errorf("run-%d: a tail saw %d events, acknowledged were %d", w, len(seen[w]), len(acked[w]))
		}
		for _, n := range g.Nodes {
			g.holds(n, event.RunID(fmt.Sprintf("run-%d", w)), len(acked[w]))
		}
	}
	if failed.Load() > 0 {
		t.Errorf("%d single attempts were answered with an error", failed.Load())
	}
	t.Logf("6 restarts: %d events acknowledged through the client; %d single attempts, of which %d found nobody listening, %d were cut off and %d answered with an error",
		total, tries.Load(), refused.Load(), broken.Load(), failed.Load())
}

// onceRun returns the id of the run that callers without retries write through one node.
func onceRun(url string) event.RunID {
	return event.RunID("once-" + strings.NewReplacer(":", "-", "/", "-").Replace(strings.TrimPrefix(url, "http://")))
}

// likeCurl opens a new connection for each request. A node may close an idle one just when a request is sent on it, and
// Request.Close does not keep a request from taking such a connection out of the pool.
var likeCurl = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// appendPlainly tries once to append to its own run.
func appendPlainly(ctx context.Context, url string) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	body := `{"type":"CUSTOM","name":"n","value":1}`
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/runs/"+string(onceRun(url))+"/events", strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := likeCurl.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

// TestRollingUpgrade runs a cluster in which one node supports only older commands. The cluster does not use
// newer ones until this node is upgraded. After that an old build can no longer join.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 3)
	old := []string{"--bootstrap", g.Members(), "--level", fmt.Sprint(event.LevelFloor)}
	for _, n := range g.Nodes {
		n.Serve(old...)
	}
	for _, n := range g.Nodes {
		n.WaitReady()
	}
	g.Connect()
	level := func() uint64 {
		c, err := g.Client.Cluster(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return c.Level
	}
	for i, n := range g.Nodes {
		if got := level(); got != uint64(event.LevelFloor) {
			t.Errorf("with %d nodes upgraded the level is %d", i, got)
		}
		g.fill(event.RunID(fmt.Sprintf("r%d", i)), 10)
		n.Stop()
		n.Serve("--bootstrap", g.Members())
		n.WaitReady()
	}
	const newest = uint64(event.LevelCurrent)
	await.Until(t, "the level is the newest", func() bool { return level() == newest })
	for i := range g.Nodes {
		g.holds(g.Nodes[0], event.RunID(fmt.Sprintf("r%d", i)), 10)
	}
	n := g.Nodes[2]
	await.Until(t, "n3 has the level", func() bool {
		c, err := localnode.Command(t, "cluster", "status", "--server", n.URL(), "-o", "json")
		return err == nil && strings.Contains(c, fmt.Sprintf(`"level": %d`, newest))
	})
	n.Stop()
	n.Serve(old...)
	if code := n.Exited(); code != 1 || !strings.Contains(n.Log(), "run a newer build") {
		t.Errorf("an old build in an upgraded cluster: exit code %d\n%s", code, n.Log())
	}
}
