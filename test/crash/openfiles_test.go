//go:build e2e

package crash

import (
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
)

// TestManyReadersFewFiles: a node may open 200 files and has 300 readers, each with its own connection. Hosts
// can still append.
func TestManyReadersFewFiles(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1)
	n := g.Nodes[0]
	cmd := exec.Command("sh", "-c", `ulimit -n 200 && exec "$0" "$@"`, localnode.Binary(t),
		"serve", "--id", n.ID, "--data", n.Dir, "--http", n.HTTP, "--raft", n.Raft, "--bootstrap", n.Member())
	cmd.SysProcAttr = localnode.DieWithParent()
	log := &strings.Builder{}
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(log)
		}
	}()
	n.WaitReady()
	appendOne(t, g.Client, "watched", 0, `{"type":"RUN_STARTED"}`)
	appendOne(t, g.Client, onceRun(n.URL()), 0, `{"type":"RUN_STARTED"}`)

	responses := make(chan int, 300)
	var readers sync.WaitGroup
	defer readers.Wait()
	left := make(chan struct{})
	defer close(left)
	for range cap(responses) {
		readers.Go(func() {
			own := &http.Transport{}
			defer own.CloseIdleConnections()
			req, err := http.NewRequest(http.MethodGet, n.URL()+"/v1/runs/watched/events", nil)
			if err != nil {
				t.Error(err)
				return
			}
			req.Header.Set("Accept", "text/event-stream")
			resp, err := own.RoundTrip(req)
			if err != nil { // the node may have closed a connection that was idle for a moment
				responses <- 0
				return
			}
			defer resp.Body.Close()
			responses <- resp.StatusCode
			<-left
		})
	}
	for i := range 30 {
		began := time.Now()
		if status, err := appendPlainly(t.Context(), n.URL()); err != nil || status != http.StatusOK {
			t.Fatalf("append %d after %s: %d, %v", i, time.Since(began), status, err)
		}
	}
	served := map[int]int{}
	for range cap(responses) {
		served[<-responses]++
	}
	if served[http.StatusOK] < 50 || served[http.StatusOK] > 150 || served[http.StatusOK]+served[http.StatusTooManyRequests] < 250 {
		t.Errorf("readers by status: %v", served)
	}
	if status, err := appendPlainly(t.Context(), n.URL()); err != nil || status != http.StatusOK {
		t.Errorf("an append with all readers there: %d, %v", status, err)
	}
	appendOne(t, g.Client, event.RunID("another"), 0, `{"type":"RUN_STARTED"}`)
}
