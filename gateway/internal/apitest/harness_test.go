package apitest

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/internal/inspect"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/pipes"
	"github.com/runlog/runlog/server/secure"
)

// harness is a gateway with a [testNode]. It listens on a real socket and has the settings of the real HTTP server.
type harness struct {
	t    testing.TB
	node *testNode
	gw   *gateway.Gateway
	srv  *httptest.Server
	http *http.Client
}

func start(t testing.TB, change ...func(*gateway.Config)) *harness {
	t.Helper()
	return serve(t, newNode(t, event.LevelCurrent), change...)
}

func serve(t testing.TB, n *testNode, change ...func(*gateway.Config)) *harness {
	t.Helper()
	return serveOver(t, nil, n, change...)
}

// serveOver is like serve. With a folder, all connections use TLS and HTTP/1.1.
func serveOver(t testing.TB, folder *secure.Folder, n *testNode, change ...func(*gateway.Config)) *harness {
	t.Helper()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveAt(t, port, folder, n, change...)
}

// inBubble runs a test with a harness in virtual time, in parallel with others. It is for tests in which a short time limit
// must pass, and must not pass too early. Pipes replace the sockets.
func inBubble(t *testing.T, change func(*gateway.Config), test func(*testing.T, *harness)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		port := pipes.Listen("127.0.0.1:80")
		h := serveAt(t, port, nil, newNode(t, event.LevelCurrent), change)
		h.http.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return port.Dial(ctx) }
		test(t, h)
	})
}

func serveAt(t testing.TB, port net.Listener, folder *secure.Folder, n *testNode, change ...func(*gateway.Config)) *harness {
	t.Helper()
	cfg := n.config()
	cfg.FlushTimeout, cfg.ReadWait, cfg.LongPoll = await.Limit, await.Limit, await.Limit // a busy machine must not reach them
	for _, f := range change {
		f(&cfg)
	}
	gw, err := gateway.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	srv := &httptest.Server{Listener: port, Config: gateway.NewServer(gw, nil)}
	if folder != nil {
		srv.Listener = folder.Listen(srv.Listener, false, 256)
	}
	srv.Listener = gateway.Listener(srv.Listener)
	srv.Start()
	// Each test has its own transport, so that closing it does not affect parallel tests.
	transport := &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 8}
	if folder != nil {
		srv.URL = "https://" + srv.Listener.Addr().String()
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(folder.CA()))
	}
	h := &harness{t, n, gw, srv, &http.Client{Transport: transport}}
	cleanup(t, func() {
		gw.Drain()
		h.http.CloseIdleConnections()
		srv.Close()
	})
	return h
}

// cleanup is t.Cleanup, but it forgets f after the call. The testing package keeps the cleanups of parallel tests until the
// last test ends. They would keep hundreds of closed nodes in memory.
func cleanup(t testing.TB, f func()) {
	t.Cleanup(func() {
		f()
		f = nil
	})
}

// route is one operation of the API.
type route struct {
	method, path string
	handler      request.Handler
}

// routes returns all routes of the gateway.
func (h *harness) routes() (all []route) {
	for _, r := range inspect.Resources(h.gw) {
		r.Routes(func(method, path string, _ request.Need, handler request.Handler) {
			all = append(all, route{method, path, handler})
		})
	}
	return all
}

// resourceOf returns a resource of a gateway, for tests that need its internal state or change its limits.
func resourceOf[T inspect.Resource](g *gateway.Gateway) T {
	for _, r := range inspect.Resources(g) {
		if r, ok := r.(T); ok {
			return r
		}
	}
	panic("the gateway does not serve it")
}

// httpResponse is a complete response.
type httpResponse struct {
	status int
	header http.Header
	body   []byte
}

func (r httpResponse) String() string { return fmt.Sprintf("%d %s", r.status, r.body) }

// json returns a field of the response's object.
func (r httpResponse) json(t testing.TB, name string) any {
	t.Helper()
	var m map[string]any
	if err := json.Unmarshal(r.body, &m); err != nil {
		t.Fatalf("%v: %s", err, r)
	}
	return m[name]
}

// do sends a request. The headers are pairs of name and value.
func (h *harness) do(method, path, body string, headers ...string) httpResponse {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, h.srv.URL+path, strings.NewReader(body))
	if err != nil {
		h.t.Fatal(err)
	}
	for i := 0; i+1 < len(headers); i += 2 {
		req.Header.Add(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := h.http.Do(req)
	if err != nil {
		h.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		h.t.Fatal(err)
	}
	return httpResponse{resp.StatusCode, resp.Header, b}
}

func (h *harness) get(path string, headers ...string) httpResponse {
	h.t.Helper()
	return h.do("GET", path, "", headers...)
}

// must sends a request and requires a status.
func (h *harness) must(status int, method, path, body string, headers ...string) httpResponse {
	h.t.Helper()
	r := h.do(method, path, body, headers...)
	if r.status != status {
		h.t.Fatalf("%s %s: want %d, got %s", method, path, status, r)
	}
	return r
}

// problem sends a request and requires a problem.
func (h *harness) problem(status int, code, method, path, body string, headers ...string) httpResponse {
	h.t.Helper()
	r := h.must(status, method, path, body, headers...)
	if got := r.json(h.t, "code"); got != code {
		h.t.Fatalf("%s %s: want code %s, got %s", method, path, code, r)
	}
	if ct := r.header.Get("Content-Type"); ct != "application/problem+json" {
		h.t.Fatalf("%s %s: content type %q", method, path, ct)
	}
	return r
}

// Events of a run that the strict grammar accepts.
func started() string { return `{"type":"RUN_STARTED"}` }
func finished() string {
	return `{"type":"RUN_FINISHED"}`
}
func custom(n int) string { return fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, n) }

// run creates a run with an append.
func (h *harness) run(id string, events ...string) {
	h.t.Helper()
	h.must(200, "POST", "/v1/runs/"+id+"/events", "["+strings.Join(append([]string{started()}, events...), ",")+"]")
}

func (h *harness) append(id string, events ...string) {
	h.t.Helper()
	h.must(200, "POST", "/v1/runs/"+id+"/events", strings.Join(events, "\n"))
}

// stream is a response that is read while it arrives.
type stream struct {
	t    testing.TB
	resp *http.Response
	r    *bufio.Reader
	stop context.CancelFunc
}

func (h *harness) open(path string, headers ...string) *stream {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	req, err := http.NewRequestWithContext(ctx, "GET", h.srv.URL+path, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	for i := 0; i+1 < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := h.http.Do(req)
	if err != nil {
		h.t.Fatal(err)
	}
	s := &stream{h.t, resp, bufio.NewReaderSize(resp.Body, 64<<10), cancel}
	cleanup(h.t, s.close)
	return s
}

func (h *harness) sse(path string, headers ...string) *stream {
	h.t.Helper()
	return h.open(path, append([]string{"Accept", "text/event-stream"}, headers...)...)
}

func (s *stream) close() {
	s.stop()
	s.resp.Body.Close()
}

// frame is one server-sent event, a comment, or a retry.
type frame struct {
	id, data, retry string
	comment         bool
}

// next returns the next frame, or io.EOF at the regular end of the stream.
func (s *stream) next() (frame, error) {
	var f frame
	for {
		line, err := s.r.ReadString('\n')
		if err != nil {
			return f, err
		}
		line = strings.TrimSuffix(line, "\n")
		switch name, value, _ := strings.Cut(line, ":"); {
		case line == "":
			if f == (frame{}) {
				s.t.Error("an empty line that ends no event")
			}
			if f.data != "" && (f.comment || f.retry != "") {
				s.t.Errorf("an event shares its block with a comment or a retry: %+v", f)
			}
			return f, nil
		case name == "":
			f.comment = true
		case name == "id":
			f.id = strings.TrimPrefix(value, " ")
		case name == "data":
			f.data += strings.TrimPrefix(value, " ")
		case name == "retry":
			f.retry = strings.TrimPrefix(value, " ")
		default:
			s.t.Errorf("unexpected line %q", line)
		}
	}
}

// event returns the next event. It skips comments and retry fields.
func (s *stream) event() frame {
	s.t.Helper()
	for {
		f, err := s.next()
		if err != nil {
			s.t.Fatalf("stream ended: %v", err)
		}
		if f.data != "" {
			return f
		}
	}
}

// end requires that only comments come before the regular end of the stream.
func (s *stream) end() {
	s.t.Helper()
	for {
		f, err := s.next()
		if err == io.EOF {
			return
		}
		if err != nil || f.data != "" {
			s.t.Fatalf("want the end, got %+v, %v", f, err)
		}
	}
}
