package apitest

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/server/secure"
	"github.com/runlog/runlog/server/secure/pki"
)

// plainAndTLS runs a test with plain connections, and with those of a secure node.
func plainAndTLS(t *testing.T, test func(*testing.T, *harness), change ...func(*gateway.Config)) {
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		test(t, start(t, change...))
	})
	t.Run("TLS", func(t *testing.T) {
		t.Parallel()
		nodes, err := pki.ParseNodes([]string{"n1=127.0.0.1"})
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		if _, err := pki.Create(pki.Request{Dir: dir, Nodes: nodes, Now: time.Now()}); err != nil {
			t.Fatal(err)
		}
		folder, err := secure.Open(filepath.Join(dir, "n1"), "n1", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		test(t, serveOver(t, folder, newNode(t, event.LevelCurrent), change...))
	})
}

// dial opens a connection to the gateway, with TLS if the gateway uses it.
func (h *harness) dial() (conn net.Conn) {
	h.t.Helper()
	addr := h.srv.Listener.Addr().String()
	var err error
	if strings.HasPrefix(h.srv.URL, "https:") {
		conn, err = tls.Dial("tcp", addr, h.http.Transport.(*http.Transport).TLSClientConfig)
	} else {
		conn, err = net.Dial("tcp", addr)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	cleanup(h.t, func() { conn.Close() })
	return conn
}

func (h *harness) awaitReceivers(run event.RunID, n int) {
	h.t.Helper()
	await.Until(h.t, fmt.Sprint(n, " readers wait for events"), func() bool {
		_, receiving := resourceOf[*tail.API](h.gw).Waiting(run)
		return receiving == n
	})
}

// receivers opens tails of a run that has only its first event. It returns when a deliverer writes to all of them.
func (h *harness) receivers(run event.RunID, open ...func(path string) *stream) []*stream {
	h.t.Helper()
	var all []*stream
	for _, f := range open {
		all = append(all, f("/v1/runs/"+string(run)+"/events"))
	}
	await.Until(h.t, "the readers are at the end", func() bool {
		atEnd, _ := resourceOf[*tail.API](h.gw).Waiting(run)
		return atEnd == len(all)
	})
	h.append(string(run), custom(1))
	h.awaitReceivers(run, len(all))
	return all
}

// Readers that wait get every event in their form, and the regular end. They get small events together and a large one
// by themselves.
func TestDeliver(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	plainAndTLS(t, testDeliver)
}

func testDeliver(t *testing.T, h *harness) {
	h.run("r")
	lines := func(query string) func(string) *stream {
		return func(path string) *stream { return h.open(path+query, "Accept", "application/x-ndjson") }
	}
	sse := func(path string) *stream { return h.sse(path) }
	closing := func(path string) *stream { return h.sse(path, "Connection", "close") }
	open := []func(string) *stream{lines(""), lines(""), lines("?envelope=true"), lines("?envelope=true"), closing}
	for range 64 { // the deliverer yields between these readers
		open = append(open, sse)
	}
	all := append(h.receivers("r", open...), h.http10("/v1/runs/r/events"))
	want := []string{started(), custom(1)}
	var readers sync.WaitGroup
	for i, s := range all {
		readers.Go(func() {
			text, err := io.ReadAll(s.r)
			if err != nil {
				t.Errorf("reader %d: %v", i, err)
			}
			at := 0
			for line := range strings.Lines(string(text)) {
				if !strings.Contains(line, `"type"`) {
					continue
				}
				if at == len(want) || !strings.Contains(line, want[at]) {
					t.Errorf("reader %d: event %d is %.200s", i, at, line)
					return
				}
				at++
			}
			if at != len(want) {
				t.Errorf("reader %d: %d events, want %d", i, at, len(want))
			}
		})
	}
	large := fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%q}`, strings.Repeat("x", flow.ChunkBytes))
	for i := 2; i < 300; i++ {
		want = append(want, custom(i))
	}
	want = append(want, large, custom(300), finished())
	for _, e := range want[2:] {
		h.append("r", e)
	}
	readers.Wait()
	h.awaitWatchers("r", 0)
}

// http10 opens a tail in HTTP/1.0, which has no chunks. So no deliverer can write to it.
func (h *harness) http10(path string) *stream {
	h.t.Helper()
	conn := h.dial()
	fmt.Fprintf(conn, "GET %s HTTP/1.0\r\nAccept: text/event-stream\r\n\r\n", path)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		h.t.Fatal(err)
	}
	return &stream{t: h.t, resp: resp, r: bufio.NewReader(resp.Body)}
}

// Readers that wait get heartbeats, also between events.
func TestDeliverHeartbeats(t *testing.T) {
	t.Parallel()
	plainAndTLS(t, testDeliverHeartbeats, func(c *gateway.Config) { c.Heartbeat = time.Millisecond })
}

func testDeliverHeartbeats(t *testing.T, h *harness) {
	h.run("r")
	sse := func(path string) *stream { return h.sse(path) }
	all := h.receivers("r", sse, sse)
	for at := 2; at < 5; at++ {
		h.append("r", custom(at))
		for _, s := range all {
			for f := s.event(); f.id != strconv.Itoa(at); f = s.event() {
			}
			if f, err := s.next(); err != nil || !f.comment {
				t.Fatalf("want a heartbeat after event %d, got %+v, %v", at, f, err)
			}
		}
	}
}

// A reader that does not read does not delay the others. It continues when it reads again, and its connection can be
// used for other requests after the run's end.
func TestDeliverToASlowReader(t *testing.T) {
	t.Parallel()
	plainAndTLS(t, testDeliverToASlowReader, func(c *gateway.Config) { c.FlushTimeout = 2 * await.Limit })
}

func testDeliverToASlowReader(t *testing.T, h *harness) {
	const events = 2 + manyBytes/padBytes
	slow, fast := h.slowReceiver()
	for at := 2; at < events; at++ {
		h.append("r", padded)
		if f := fast.event(); f.id != strconv.Itoa(at) {
			t.Fatalf("id %s, want %d", f.id, at)
		}
	}
	h.awaitReceivers("r", 1)
	h.append("r", finished())
	fast.event()
	fast.end()
	responses := bufio.NewReader(slow)
	resp, err := http.ReadResponse(responses, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := &stream{t: t, resp: resp, r: bufio.NewReader(resp.Body)}
	for at := range events + 1 {
		if f := s.event(); f.id != strconv.Itoa(at) {
			t.Fatalf("id %s, want %d", f.id, at)
		}
	}
	s.end()
	fmt.Fprint(slow, "GET /v1/runs/r HTTP/1.1\r\nHost: x\r\n\r\n")
	if resp, err = http.ReadResponse(responses, nil); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("the next request: %v, %v", resp, err)
	}
}

// A reader that stays slow is disconnected. It must not take the end of its connection for the end of the run.
func TestDeliverCutsOff(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	plainAndTLS(t, testDeliverCutsOff, func(c *gateway.Config) { c.FlushTimeout = time.Second })
}

func testDeliverCutsOff(t *testing.T, h *harness) {
	slow, fast := h.slowReceiver()
	fast.stop() // on a busy machine, the short limit could hit this reader too
	h.awaitReceivers("r", 1)
	for range manyBytes / padBytes {
		h.append("r", padded)
	}
	await.Until(h.t, "the reader is counted as slow", func() bool {
		return strings.Contains(string(h.get("/metrics").body), "\nrunlog_gateway_slow_tails_total 1\n")
	})
	resp, err := http.ReadResponse(bufio.NewReader(slow), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, resp.Body); err == nil {
		t.Error("the answer has a regular end")
	}
}

// manyBytes is more than the buffers of a connection hold, and padBytes is the size of one event.
const manyBytes, padBytes = 98 * padBytes, 32 << 10

var padded = fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%q}`, strings.Repeat("x", padBytes))

// slowReceiver opens two tails of the run r, which has two events. One of them does not read.
func (h *harness) slowReceiver() (slow net.Conn, fast *stream) {
	h.t.Helper()
	h.run("r")
	fast = h.receivers("r", func(path string) *stream { return h.sse(path) }, func(path string) *stream {
		slow = h.dial()
		fmt.Fprintf(slow, "GET %s HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n", path)
		return nil
	})[0]
	fast.event()
	fast.event()
	return slow, fast
}
