package apitest

import (
	"fmt"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// large fills a run with mib MiB of events.
func (h *harness) large(id string, mib int) {
	h.t.Helper()
	h.run(id)
	pad := strings.Repeat("x", 1<<15)
	batch := strings.Repeat(fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%q}`+"\n", pad), 31)
	for range mib {
		h.append(id, batch)
	}
}

// stuck opens a tail that is never read. Its receive buffer is as small as the system allows.
func (h *harness) stuck(path string) net.Conn {
	h.t.Helper()
	conn, err := net.Dial("tcp", h.srv.Listener.Addr().String())
	if err != nil {
		h.t.Fatal(err)
	}
	cleanup(h.t, func() { conn.Close() })
	if err := conn.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
		h.t.Fatal(err)
	}
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n", path)
	return conn
}

// A reader that does not read is disconnected, and can continue from its cursor.
func TestSlowReaderIsCutOff(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.FlushTimeout = 50 * time.Millisecond })
	h.large("r", 24)
	h.stuck("/v1/runs/r/events")
	// The open tail itself cannot be checked, because it may be gone before the test sees it.
	await.Until(h.t, "the reader is counted as slow", func() bool {
		return strings.Contains(string(h.get("/metrics").body), "\nrunlog_gateway_slow_tails_total 1\n")
	})
	h.awaitWatchers("r", 0)
}

// The memory for many readers is limited, even if half of them do not read. The slow readers do not delay the
// others.
func TestManyReaders(t *testing.T) {
	tier.Large(t)
	h := start(t)
	h.large("r", 12)
	h.append("r", finished())
	tail := h.get("/v1/runs/r").json(t, "tail")
	each := min(100, openfiles.Own().Readers/4) // there are two kinds of readers, and this process has both ends of their connections
	for range each {
		h.stuck("/v1/runs/r/events")
	}
	h.awaitWatchers("r", each)
	var before, during runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	var fast sync.WaitGroup
	for range each {
		fast.Go(func() {
			s := h.sse("/v1/runs/r/events?limit=200")
			for i := range 200 {
				if f := s.event(); f.id != strconv.Itoa(i) {
					t.Errorf("id %s, want %d", f.id, i)
					return
				}
			}
			s.end()
		})
	}
	fast.Wait()
	runtime.GC()
	runtime.ReadMemStats(&during)
	if h.node.largest > flow.ChunkBytes+1<<16 {
		t.Errorf("a tail read %d bytes at once", h.node.largest)
	}
	// At most two chunks for each reader, and the test's own memory.
	if grown := int64(during.HeapAlloc) - int64(before.HeapAlloc); grown > int64(2*each)*2*flow.ChunkBytes {
		t.Errorf("the readers hold %d MiB", grown>>20)
	}
	s := h.sse("/v1/runs/r/events?from=" + fmt.Sprint(tail.(float64)-1))
	s.event()
	s.end()
}

// The memory for all responses together is limited. Over the limit, a request for a projection gets 429 and no
// part of the result. It succeeds again when the slow readers are gone.
func TestResponsesHaveABudget(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.ReadWait = time.Second })            // a request waits so long for memory
	const size = 12 << 20                                                          // more than the buffers of the sockets
	resourceOf[*tail.API](h.gw).Folds.Responses = flow.NewResponseBudget(2 * size) // for one response. Another one is outside
	h.run("r")
	pad := strings.Repeat("x", 1<<19)
	h.append("r", `{"type":"TEXT_MESSAGE_START","messageId":"m"}`)
	for range size >> 19 {
		h.append("r", fmt.Sprintf(`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":%q}`, pad))
	}
	var stuck []net.Conn
	for _, path := range []string{"/v1/runs/r/transcript", "/v1/runs/r/events?join=snapshot"} {
		stuck = append(stuck, h.stuck(path))
		await.Until(h.t, "only the answers are held", func() bool { return resourceOf[*tail.API](h.gw).Folds.Responses.Bytes()/size == int64(len(stuck)) })
	}
	for _, path := range []string{"/v1/runs/r/transcript", "/v1/runs/r/events?join=snapshot"} {
		r := h.problem(429, "overloaded", "GET", path, "", "Accept", "text/event-stream")
		if r.header.Get("Retry-After") == "" || r.header.Get("ETag") != "" {
			t.Errorf("%s: %v", path, r.header)
		}
	}
	h.must(200, "GET", "/v1/runs/r/state", "") // a small response still fits
	for _, c := range stuck {
		c.Close()
	}
	await.Until(h.t, "no answer is held", func() bool { return resourceOf[*tail.API](h.gw).Folds.Responses.Bytes() == 0 })
	h.must(200, "GET", "/v1/runs/r/transcript", "")
	resourceOf[*tail.API](h.gw).Folds.Responses = flow.NewResponseBudget(size / 2)
	h.must(200, "GET", "/v1/runs/r/transcript", "") // larger than the whole budget, but no other response uses it
}

// Tails with slow readers share a budget too. A tail that gets nothing from the budget continues with small
// parts.
func TestTailsShareABudget(t *testing.T) {
	t.Parallel()
	h := start(t)
	resourceOf[*tail.API](h.gw).Live.Pieces = flow.NewBudget(flow.ChunkBytes)
	h.large("r", 12)
	h.append("r", finished())
	free, ok := resourceOf[*tail.API](h.gw).Live.Pieces.Take(flow.ChunkBytes) // like a tail with a slow reader
	if !ok {
		t.Fatal("the budget is smaller than a piece")
	}
	defer free()
	s := h.sse("/v1/runs/r/events")
	for i := range 12*31 + 2 {
		if f := s.event(); f.id != strconv.Itoa(i) {
			t.Fatalf("id %s, want %d", f.id, i)
		}
	}
	s.end()
	if h.node.largest > flow.SmallChunkBytes+1<<16 {
		t.Errorf("a tail read %d bytes at once", h.node.largest)
	}
}

func TestTooManyTails(t *testing.T) {
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.MaxTails = 1 })
	h.run("r")
	s := h.sse("/v1/runs/r/events")
	s.event()
	h.problem(429, "overloaded", "GET", "/v1/runs/r/events", "", "Accept", "text/event-stream")
	h.must(200, "GET", "/v1/runs/r/events", "")
	s.close()
	h.awaitWatchers("r", 0)
}
