package front

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
)

func TestGuard(t *testing.T) {
	t.Parallel()
	next := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	for _, c := range []struct {
		method, host string
		header       string // name: value
		want         int
	}{
		{"POST", "127.0.0.1:2468", "Content-Type: application/json", 204},
		{"POST", "localhost:2468", "Content-Type: application/json; charset=utf-8", 204},
		{"POST", "[::1]:2468", "Content-Type: application/json", 204},
		{"GET", "127.0.0.1:2468", "Accept: text/event-stream", 204},
		{"POST", "127.0.0.1:2468", "Content-Type: text/plain", 415},
		{"POST", "127.0.0.1:2468", "X-Nothing: 1", 415},
		{"GET", "rebound.example:2468", "Accept: */*", 403},
		{"GET", "", "Accept: */*", 403},
		{"GET", "127.0.0.1.example", "Accept: */*", 403},
		{"GET", "127.0.0.1:2468", "Sec-Fetch-Site: cross-site", 403},
		{"GET", "127.0.0.1:2468", "Sec-Fetch-Site: same-site", 403},
		{"GET", "127.0.0.1:2468", "Sec-Fetch-Site: same-origin", 204},
		{"DELETE", "127.0.0.1:2468", "Origin: http://evil.example", 403},
		{"DELETE", "127.0.0.1:2468", "Origin: null", 403},
		{"DELETE", "127.0.0.1:2468", "Origin: http://127.0.0.1:2468", 204},
		{"OPTIONS", "127.0.0.1:2468", "Origin: http://evil.example", 403},
	} {
		r := httptest.NewRequest(c.method, "/v1/acp/x", nil)
		r.Host = c.host
		name, value, _ := strings.Cut(c.header, ": ")
		r.Header.Set(name, value)
		w := httptest.NewRecorder()
		Guard(true, next).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%s of %q with %s: %d, want %d", c.method, c.host, c.header, w.Code, c.want)
		}
	}
	r := httptest.NewRequest("GET", "/v1/health", nil)
	r.Host = "agents.example"
	w := httptest.NewRecorder()
	if Guard(false, next).ServeHTTP(w, r); w.Code != 204 {
		t.Errorf("beyond loopback, another name is answered with %d", w.Code)
	}
}

// worker serves connections from the parent process until it is killed.
func worker(t *testing.T, h *Handoff, handler http.HandlerFunc) (kill func()) {
	t.Helper()
	far, err := h.Renew()
	if err != nil {
		t.Fatal(err)
	}
	l, err := Listen(far)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(l) }()
	kill = func() { server.Close(); <-done }
	t.Cleanup(kill)
	return kill
}

func relay(t *testing.T) (*Handoff, *httptest.Server) {
	h := &Handoff{}
	server := httptest.NewServer(NewRelay(h.Dial))
	t.Cleanup(server.Close)
	return h, server
}

// A request is served by the first worker that does not end too early.
func TestRequestOutlivesWorkers(t *testing.T) {
	t.Parallel()
	h, server := relay(t)
	responded := make(chan string)
	go func() {
		resp, err := http.Post(server.URL+"/v1/acp/c", "application/json", strings.NewReader(`{"id":1}`))
		if err != nil {
			responded <- err.Error()
			return
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		responded <- fmt.Sprint(resp.StatusCode, string(body), err)
	}()
	for i := range 3 {
		got := make(chan struct{}, 10)
		kill := worker(t, h, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "10")
			_, _ = io.WriteString(w, "half") // then the worker dies
			_ = http.NewResponseController(w).Flush()
			got <- struct{}{}
			<-r.Context().Done()
		})
		<-got
		kill()
		t.Logf("worker %d is dead", i)
	}
	worker(t, h, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "whole %s", body)
	})
	if got := <-responded; got != `200whole {"id":1}<nil>` {
		t.Errorf("answered with %s", got)
	}
}

// A stream continues after the last complete event, and its client gets each event once.
func TestStreamOutlivesWorkers(t *testing.T) {
	t.Parallel()
	h, server := relay(t)
	var served atomic.Int64
	long := strings.Repeat("x", 200_000)
	serve := func(w http.ResponseWriter, r *http.Request) {
		var last int
		_, _ = fmt.Sscan(r.Header.Get("Last-Event-ID"), &last)
		for i := last + 1; i <= last+3; i++ {
			fmt.Fprintf(w, "id: %d\nevent: message\ndata: %d %s\n\n", i, i, long)
		}
		fmt.Fprintf(w, "id: %d\nevent: message\ndata: half", last+4)
		_ = http.NewResponseController(w).Flush()
		served.Add(1)
		<-r.Context().Done()
	}
	ctx, cancel := context.WithTimeout(t.Context(), await.Limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL+"/v1/acp/c", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req) // no worker is running yet
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.ContentLength != -1 || len(resp.TransferEncoding) > 0 || !resp.Close {
		t.Errorf("the stream has chunks, or the connection is kept: %+v", resp)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	next := 1
	for range 3 {
		kill := worker(t, h, serve)
		for until := next + 3; next < until && lines.Scan(); {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if data != fmt.Sprintf("%d %s", next, long) {
					t.Fatalf("event %d is %.20s", next, data)
				}
				next++
			}
		}
		kill()
	}
	if next != 10 {
		t.Errorf("%d events, %v", next-1, lines.Err())
	}
}

func TestTooLarge(t *testing.T) {
	t.Parallel()
	_, server := relay(t)
	body := `{"jsonrpc":"2.0","id":"a","method":"session/prompt","params":"` + strings.Repeat("x", maxBody) + `"}`
	resp, err := http.Post(server.URL+"/v1/acp/c", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != 200 || !strings.Contains(string(got), `"id":"a"`) {
		t.Errorf("answered with %d %s, %v", resp.StatusCode, got, err)
	}
}

// If a worker ends before it has accepted a connection, the connection is refused. No file descriptor is left
// open.
func TestHandoffLeavesNothing(t *testing.T) {
	h := &Handoff{}
	if _, err := h.Dial(t.Context(), "", ""); err == nil {
		t.Error("a connection without a worker")
	}
	open := func() int {
		list, err := os.ReadDir("/dev/fd")
		if err != nil {
			t.Skip(err)
		}
		return len(list)
	}
	before := open()
	for range 20 {
		far, err := h.Renew()
		if err != nil {
			t.Fatal(err)
		}
		conn, err := h.Dial(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		far.Close()
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("a dead worker answers")
		}
		conn.Close()
	}
	if after := open(); after > before+3 {
		t.Errorf("%d descriptors, were %d", after, before)
	}
}

// The login that one worker has reported reaches the next worker, and no client.
func TestLoginOutlivesWorkers(t *testing.T) {
	t.Parallel()
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/login" {
			w.Header().Set(LoginHeader, "secret")
		}
		fmt.Fprint(w, r.Header.Get(LoginHeader))
	}))
	defer worker.Close()
	l := NewRelay(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, worker.Listener.Addr().String())
	})
	for _, c := range []struct{ path, got string }{{"/before", ""}, {"/login", ""}, {"/after", "secret"}} {
		w := httptest.NewRecorder()
		l.ServeHTTP(w, httptest.NewRequest(http.MethodPost, c.path, nil))
		if w.Body.String() != c.got || w.Header().Get(LoginHeader) != "" {
			t.Errorf("%s: the worker got %q, and the client the headers %v", c.path, w.Body, w.Header())
		}
	}
}
