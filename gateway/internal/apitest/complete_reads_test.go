package apitest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/internal/test/tier"
)

// disturbedNode lets a test act between two parts of a read.
type disturbedNode struct {
	*testNode
	fault atomic.Pointer[func() error] // is called before each part but the first, and can make it fail
}

// disturbed reads a part of a log.
func disturbed[Page any](n *disturbedNode, isFirst bool, read func() (Page, error)) (page Page, err error) {
	if fault := n.fault.Load(); fault != nil && !isFirst {
		if err := (*fault)(); err != nil {
			return page, err
		}
	}
	return read()
}

func (n *disturbedNode) Records(ctx context.Context, id event.RunID, from event.Offset, most, bytes int) (event.Page, error) {
	return disturbed(n, from == 0, func() (event.Page, error) { return n.testNode.Records(ctx, id, from, most, bytes) })
}

func (n *disturbedNode) RunMessages(ctx context.Context, id event.RunID, from event.Offset, most, bytes int) (event.Page, error) {
	return disturbed(n, from == 0, func() (event.Page, error) { return n.testNode.RunMessages(ctx, id, from, most, bytes) })
}

func (n *disturbedNode) Messages(ctx context.Context, name event.StreamName, from event.Offset, most, bytes int) (command.StreamPage, error) {
	return disturbed(n, from == 0, func() (command.StreamPage, error) { return n.testNode.Messages(ctx, name, from, most, bytes) })
}

func (n *disturbedNode) ThreadRecords(ctx context.Context, id event.ThreadID, after event.ThreadCursor, most, bytes int) (reads.ThreadRecordPage, error) {
	return disturbed(n, after.Offset == 0, func() (reads.ThreadRecordPage, error) { return n.testNode.ThreadRecords(ctx, id, after, most, bytes) })
}

// Changes has small pages, so that a few runs are enough for several parts.
func (n *disturbedNode) Changes(ctx context.Context, from event.Offset, most int) (reads.ChangePage, error) {
	return disturbed(n, from == 0, func() (reads.ChangePage, error) { return n.testNode.Changes(ctx, from, min(most, 1)) })
}

func (n *disturbedNode) Backup(_ context.Context, w io.Writer) error {
	for part := range 3 {
		if _, err := disturbed(n, part == 0, func() (int, error) { return w.Write(make([]byte, flow.ChunkBytes)) }); err != nil {
			return err
		}
	}
	return nil
}

// newLongLogs returns a node with the thread t, which has the long run r and a short one, and with two long plain streams.
func newLongLogs(t *testing.T) *testNode {
	h := start(t)
	part := fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%q}`, strings.Repeat("x", flow.ChunkBytes))
	h.append("r", startIn("t"))
	h.must(201, "PUT", "/v1/stream/json", "", asJSON...)
	h.must(201, "PUT", "/v1/stream/text", "", "Content-Type", "text/plain")
	for range 7 {
		h.append("r", part)
		h.must(204, "POST", "/v1/stream/json", part, asJSON...)
		h.must(204, "POST", "/v1/stream/text", part, "Content-Type", "text/plain")
	}
	h.append("r", finished())
	h.append("next", startIn("t"), finished())
	return h.node
}

// serveDisturbed starts a gateway that has its own faults. So several of them can read from one node.
func serveDisturbed(t *testing.T, node *testNode) (*harness, *disturbedNode) {
	n := &disturbedNode{testNode: node}
	return serve(t, node, func(c *gateway.Config) { c.Reader, c.Threads, c.Streams, c.RunStreams, c.Cluster = n, n, n, n, n }), n
}

// transports have a function that sends a request to a gateway in their way.
var transports = map[string]func(*harness, *http.Request) (*http.Response, error){
	"HTTP/1.1": func(h *harness, r *http.Request) (*http.Response, error) { return h.http.Do(r) },
	"gzip": func(h *harness, r *http.Request) (*http.Response, error) {
		decompressing := &http.Transport{}
		cleanup(h.t, decompressing.CloseIdleConnections)
		return decompressing.RoundTrip(r)
	},
	"HTTP/2": func(h *harness, r *http.Request) (*http.Response, error) {
		srv := httptest.NewUnstartedServer(nil)
		srv.Config, srv.EnableHTTP2 = gateway.NewServer(h.gw, nil), true
		srv.StartTLS()
		cleanup(h.t, srv.Close)
		r.URL.Scheme, r.URL.Host, r.Host = "https", srv.Listener.Addr().String(), ""
		resp, err := srv.Client().Do(r)
		if err == nil && resp.ProtoMajor != 2 {
			h.t.Fatalf("the protocol is %s", resp.Proto)
		}
		return resp, err
	},
	"HTTP/1.0": func(h *harness, r *http.Request) (*http.Response, error) {
		conn, err := net.Dial("tcp", r.URL.Host)
		if err != nil {
			h.t.Fatal(err)
		}
		cleanup(h.t, func() { conn.Close() })
		fmt.Fprintf(conn, "GET %s HTTP/1.0\r\nHost: %s\r\nAccept: %s\r\n\r\n", r.URL.RequestURI(), r.URL.Host, r.Header.Get("Accept"))
		return http.ReadResponse(bufio.NewReader(conn), r)
	},
}

// readWhole returns the body of a response that ends normally.
func (h *harness) readWhole(transport, path, accept string) (string, error) {
	r := httptest.NewRequestWithContext(h.t.Context(), "GET", h.srv.URL+path, nil)
	r.RequestURI = ""
	r.Header.Set("Accept", accept)
	resp, err := transports[transport](h, r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		h.t.Fatalf("%s: status %d", path, resp.StatusCode)
	}
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// A read that does not follow is complete or aborted, whatever happens after its first part.
func TestReadsAreCompleteOrAborted(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	const sse, lines, page = "text/event-stream", "application/x-ndjson", "application/json"
	const stop, deletion, behind = "stop", "deletion", "replaced state"
	faults := map[string]func(*harness) error{
		stop: func(h *harness) error { h.gw.Drain(); return nil },
		deletion: func(h *harness) error {
			for _, c := range []command.Command{command.DeleteRun{Run: "r"}, command.DeleteStream{Name: "json"}, command.DeleteStream{Name: "text"}} {
				h.node.apply(c)
			}
			return nil
		},
		behind: func(*harness) error { return &event.OffsetOutOfRange{} },
	}
	shared := newLongLogs(t)
	for _, read := range []struct {
		path, accept string
		survives     string // the fault after which it is complete
	}{
		{"/v1/runs/r/events?live=false", sse, ""},
		{"/v1/runs/r/events?live=false&envelope=true", sse, ""},
		{"/v1/runs/r/events?live=false&limit=8", sse, ""},
		{"/v1/runs/r/events?live=false", lines, ""},
		{"/v1/runs/r/events?live=false&envelope=true", lines, ""},
		{"/v1/runs/r/events", page, stop},
		{"/v1/runs/r/events?records=false", page, stop},
		{"/v1/threads/t/events?live=false", sse, ""},
		{"/v1/changes?live=false&limit=4", sse, deletion},
		{"/v1/changes?live=false&limit=4", lines, deletion},
		{"/v1/stream/runs/r", page, stop},
		{"/v1/stream/json", page, stop},
		{"/v1/stream/text", "*/*", stop},
	} {
		for name, fault := range faults {
			t.Run(read.path+" as "+read.accept+" with "+name, func(t *testing.T) {
				t.Parallel()
				for transport := range transports {
					node := shared
					if name == deletion { // only this fault changes the node
						node = newLongLogs(t)
					}
					h, n := serveDisturbed(t, node)
					whole, err := h.readWhole(transport, read.path, read.accept)
					if err != nil {
						t.Fatalf("%s without a fault: %v", transport, err)
					}
					n.fault.Store(new(func() error { return fault(h) }))
					got, err := h.readWhole(transport, read.path, read.accept)
					if (err == nil) != (name == read.survives) || err == nil && got != whole {
						t.Errorf("%s: %d of %d bytes, error %v", transport, len(got), len(whole), err)
					}
				}
			})
		}
	}
}

// A backup goes on while its node drains. It is cut off if it fails, or if the server closes before its end.
func TestBackupIsCompleteOrAborted(t *testing.T) {
	t.Parallel()
	node := newLongLogs(t)
	for transport := range transports {
		for name, fault := range map[string]func(*harness) error{
			"failure": func(*harness) error { return io.ErrClosedPipe },
			"close":   func(h *harness) error { return h.srv.Config.Close() },
		} {
			if transport == "HTTP/2" && name == "close" { // it has another server
				continue
			}
			h, n := serveDisturbed(t, node)
			n.fault.Store(new(func() error { return fault(h) }))
			if got, err := h.readWhole(transport, "/v1/backup", "*/*"); err == nil {
				t.Errorf("%s with %s: a normal end after %d bytes", transport, name, len(got))
			}
		}
	}
}

// A stream that waits for a leader has begun its response. If it does not follow, it must not end as if it were empty.
func TestReadsThatWaitForALeaderAreAborted(t *testing.T) {
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.ReadWait = 1 })
	h.run("r")
	h.node.loseLeader()
	var waiting []*stream
	for _, path := range []string{"/v1/runs/r/events", "/v1/threads/r/events", "/v1/changes"} {
		waiting = append(waiting, h.sse(path+"?live=false&consistency=linearizable"))
	}
	h.gw.Drain()
	for _, s := range waiting {
		if body, err := io.ReadAll(s.r); err == nil {
			t.Errorf("%s ended normally: %q", s.resp.Request.URL.Path, body)
		}
	}
}

// Runs that were deleted before a read of their thread do not abort it.
func TestFiniteReadPassesOverDeletedRuns(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, run := range []string{"a", "b", "c", "d"} {
		h.append(run, startIn("t"), finished())
	}
	h.must(204, "DELETE", "/v1/runs/b", "")
	h.must(204, "DELETE", "/v1/runs/d", "")
	for after, want := range map[string][]string{"c0.0": {"c0.1", "c0.2", "c2.1", "c2.2"}, "c1.1": {"c2.1", "c2.2"}, "c3.1": nil} {
		s := h.sse("/v1/threads/t/events?live=false&after=" + after)
		var got []string
		for range want {
			got = append(got, s.event().id)
		}
		if s.end(); !slices.Equal(got, want) {
			t.Errorf("after %s: %v", after, got)
		}
	}
}

func TestPagesOfStepRecordsFailAfterADeletion(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.hostedTurn("a", "", records(`{"begin":"x#1"}`, `{"step":"x#1","value":1}`)+finished())
	h.hostedTurn("b", "", records(`{"begin":"y#1"}`)+finished())
	cursor := h.get("/v1/threads/t/records?limit=1").json(t, "cursor").(string)
	h.has(h.get("/v1/threads/t/records?cursor="+cursor), "records.#.runId", `["a","b"]`)
	h.must(204, "DELETE", "/v1/runs/a", "")
	h.problem(410, "run_deleted", "GET", "/v1/threads/t/records?cursor="+cursor, "")
	h.problem(410, "run_deleted", "GET", "/v1/runs/a/records?from=2", "")
	h.has(h.get("/v1/threads/t/records"), "records.#.runId", `["b"]`)
}
