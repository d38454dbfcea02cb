package apitest

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// largeBytes is more than the buffers of the sockets.
const largeBytes = 8 << 20

// largeResult writes the run r, with a small event before its large one.
func (h *harness) largeResult() {
	h.run("r", `{"type":"RUN_FINISHED","result":"`+strings.Repeat("x", largeBytes)+`"}`)
}

func (h *harness) flush() {
	if err := h.node.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
}

// stall reads only the beginning of a response.
func (h *harness) stall(path, accept string) net.Conn {
	h.t.Helper()
	conn, err := net.Dial("tcp", h.srv.Listener.Addr().String())
	if err != nil {
		h.t.Fatal(err)
	}
	cleanup(h.t, func() { conn.Close() })
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\nAccept: %s\r\n\r\n", path, accept)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err == nil {
		_, err = bufio.NewReader(resp.Body).Discard(4096)
	}
	if err != nil {
		h.t.Fatalf("%s: %v", path, err)
	}
	return conn
}

func memoryStats() (stats runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats
}

// While a slow reader has the whole budget, other requests for large values get 429 before they load them.
func TestLargeValuesHaveABudget(t *testing.T) {
	tier.Large(t)
	h := start(t, func(c *gateway.Config) { c.ReadWait = 100 * time.Millisecond })
	budget := flow.NewResponseBudget(1 << 20)
	resourceOf[*tail.API](h.gw).Folds.Responses = budget
	h.large("long", 2)
	h.append("long", finished())
	h.run("steps", `{"type":"RAW","source":"runlog.record","event":{"step":"s#1","value":"`+strings.Repeat("x", largeBytes)+`"}}`)
	metadata := []byte(`{"a":"` + strings.Repeat("x", 60<<10) + `"}`)
	for n := range 40 {
		id := fmt.Sprint("m", n)
		h.node.commit(command.CreateRun{Run: event.RunID(id), Thread: event.ThreadID(id), Metadata: metadata})
		h.node.commit(command.PatchThread{Thread: event.ThreadID(id), Patch: metadata})
	}
	h.largeResult()
	h.flush()
	requests := [][3]string{
		{"GET", "/v1/runs/r"}, {"GET", "/v1/runs/r?at=2"}, {"GET", "/v1/threads/r?messages=false"}, {"GET", "/v1/runs/steps/records"},
		{"GET", "/v1/runs"}, {"GET", "/v1/runs?summary=true"}, {"GET", "/v1/threads"},
		{"PATCH", "/v1/runs/r", `{"metadata":{"a":1}}`}, {"POST", "/v1/runs", `{"runId":"r","threadId":"r"}`},
	}
	slow := h.stall("/v1/runs/r", "*/*")
	for _, r := range requests {
		await.Until(t, r[1]+" allocates little", func() bool { // the node's upkeep allocates, too
			before := memoryStats().TotalAlloc
			h.problem(429, "overloaded", r[0], r[1], r[2])
			return memoryStats().TotalAlloc-before < largeBytes
		})
	}
	if patched := h.node.run("r").Metadata; len(patched) > 0 {
		t.Errorf("a patch that got 429 has written %s", patched)
	}
	h.must(200, "GET", "/v1/runs/long", "") // only the size of the response counts
	slow.Close()
	for _, r := range requests {
		await.Equal(t, "the reserved bytes", 0, budget.Bytes)
		h.must(200, r[0], r[1], r[2])
	}
}

func TestSlowReadersShareALargeEvent(t *testing.T) {
	tier.Large(t)
	const readers = 8
	h := start(t, func(c *gateway.Config) { c.FlushTimeout = await.Limit })
	h.largeResult()
	h.flush()
	for _, r := range [][2]string{
		{"/v1/runs/r/events", "application/json"}, {"/v1/runs/r/events", "application/x-ndjson"}, {"/v1/threads/r/events", "text/event-stream"},
		{"/v1/stream/runs/r?offset=-1", "*/*"}, {"/v1/stream/runs/r?offset=-1&live=sse", "*/*"},
	} {
		before := memoryStats().HeapAlloc
		for range readers {
			h.stall(r[0], r[1])
		}
		if grown := int64(memoryStats().HeapAlloc - before); grown > readers*largeBytes*3/4 {
			t.Errorf("the readers of %s hold %d MiB", r, grown>>20)
		}
	}
}
