//go:build e2e

package crash

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/tier"
)

var (
	burst    = flag.Int("burst", tier.Pick(40, 300), "how many clients of TestBurst append a mebibyte at a time")
	stalled  = flag.Int("stalled", tier.Pick(40, 3000), "how many more stop in the middle of a request")
	burstFor = flag.Duration("burst-for", tier.Pick(3*time.Second, time.Minute), "for how long")
)

// maxBurstMiB limits a node's memory during a burst, without mapped files. The reference explains how it is
// composed.
const maxBurstMiB = 1024

// anonMiB returns the anonymous memory of the node's process, or 0 if the system does not report it.
func anonMiB(n *localnode.Node) int {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process().Pid))
	_, rest, _ := strings.Cut(string(b), "RssAnon:")
	kib, _ := strconv.Atoi(strings.TrimSpace(strings.SplitN(rest, "kB", 2)[0]))
	return kib >> 10
}

// TestBurst sends more than the nodes can process, in the largest bodies, and some of the bodies never end. The
// nodes reject requests with a Retry-After, their memory stays limited, and all acknowledged events are stored.
func TestBurst(t *testing.T) {
	g := newGroup(t, 3)
	end := time.Now().Add(*burstFor)
	var clients sync.WaitGroup
	for i := range *stalled {
		clients.Go(func() { stall(t, g.Nodes[i%3], end) })
	}
	var refused, unknown atomic.Int64
	written := make([][]event.Offset, *burst)
	for i := range written {
		run := event.RunID(fmt.Sprintf("burst-%d", i))
		clients.Go(func() { written[i] = hammer(t, g.Nodes[i%3], run, end, &refused, &unknown) })
	}
	peak := make([]int, 3)
	for time.Now().Before(end) {
		for i, n := range g.Nodes {
			peak[i] = max(peak[i], anonMiB(n))
		}
		time.Sleep(50 * time.Millisecond) // sample
	}
	clients.Wait()
	acked := 0
	for i, offsets := range written {
		acked += len(offsets)
		for k, at := range offsets {
			page, err := g.Client.Events(t.Context(), event.RunID(fmt.Sprintf("burst-%d", i)), client.EventsQuery{From: at, Limit: 1, Linearizable: true})
			if err != nil || len(page.Records) == 0 || !bytes.Contains(page.Records[0].Raw, fmt.Appendf(nil, `"value":%d}`, k)) {
				t.Errorf("append %d of client %d, acknowledged at %d, is not there: %v", k, i, at, err)
			}
		}
	}
	for i, mib := range peak {
		if mib > maxBurstMiB {
			t.Errorf("n%d took %d MiB", i+1, mib)
		}
	}
	if acked == 0 && *stalled <= 100 { // with more, these clients use all memory for bodies until their time is over
		t.Error("nothing was acknowledged")
	}
	t.Logf("%d appends of 1 MiB acknowledged, %d refused, %d unknown; memory at most %v MiB", acked, refused.Load(), unknown.Load(), peak)
}

// stall sends half of a request and then nothing.
func stall(t *testing.T, n *localnode.Node, end time.Time) {
	c, err := net.Dial("tcp", n.HTTP)
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	_ = c.SetDeadline(end)
	fmt.Fprintf(c, "POST /v1/runs/half/events HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", event.MaxBatchBytes)
	_, _ = c.Write(make([]byte, event.MaxBatchBytes/2))
	_, _ = c.Read(make([]byte, 1)) // a rejection, or the end of the connection
}

// hammer appends until end and returns the offsets of its acknowledged appends. The first event of append k
// contains k.
func hammer(t *testing.T, n *localnode.Node, run event.RunID, end time.Time, refused, unknown *atomic.Int64) (written []event.Offset) {
	filler := noise(rand.New(rand.NewPCG(1, 2)), event.MaxBatchBytes*9/10)
	web := http.Client{Timeout: 30 * time.Second}
	defer web.CloseIdleConnections()
	for time.Now().Before(end) {
		body := fmt.Sprintf(`[{"type":"CUSTOM","name":"n","value":%d},%s]`, len(written), filler)
		if len(written) == 0 {
			body = `[{"type":"RUN_STARTED","value":0},` + body[1:]
		}
		resp, err := web.Post(n.URL()+"/v1/runs/"+string(run)+"/events", "application/json", strings.NewReader(body))
		if err != nil {
			unknown.Add(1)
			return written // the next offset depends on whether this append was written
		}
		var response struct{ FirstOffset event.Offset }
		err = json.NewDecoder(resp.Body).Decode(&response)
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		switch {
		case resp.StatusCode == 200 && err == nil:
			written = append(written, response.FirstOffset)
		case resp.StatusCode == 429, resp.StatusCode == 503:
			refused.Add(1)
			if resp.Header.Get("Retry-After") == "" {
				t.Errorf("%s without Retry-After", resp.Status)
			}
			time.Sleep(100 * time.Millisecond) // sooner than the server asked for
		case resp.StatusCode == 504:
			unknown.Add(1)
			return written
		default:
			t.Errorf("%s: %s", run, resp.Status)
			return written
		}
	}
	return written
}
