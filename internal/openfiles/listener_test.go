package openfiles

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/internal/test/await"
)

// With any limit, each party gets some descriptors, and together they get no more than the limit.
func TestShare(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := shareOf(rapid.Uint64Min(16).Draw(t, "limit"))
		if s.Readers < 1 || s.Readers >= s.Clients || s.Greeted < 1 || s.Clients+s.Greeted >= s.Limit {
			t.Fatalf("%+v", s)
		}
		if s.Limit >= 2*forNode && s.Limit-s.Clients-s.Greeted < forNode {
			t.Fatalf("%+v: too little for the node", s)
		}
	})
	if s := Own(); s.Clients < 1 {
		t.Errorf("this process: %+v", s)
	}
}

// lines collects the lines of a log.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) holds(s string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), s)
}

// scarce is a listener that sometimes has no descriptor for a connection.
type scarce struct {
	net.Listener
	fail int // number of failures before the next connection
}

func (s *scarce) Accept() (net.Conn, error) {
	if s.fail > 0 {
		s.fail--
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return s.Listener.Accept()
}

// Readers keep their connections open, as many as they like. All other clients are still served.
func TestGuardMakesRoom(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			w.WriteHeader(http.StatusOK)
			_ = http.NewResponseController(w).Flush()
			<-release
		}
	})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	log := &lines{}
	guarded := Guard(&scarce{l, 2}, server, Share{Limit: 8, Clients: 4, Readers: 3}, slog.New(slog.NewTextHandler(log, nil)))
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(guarded) }()

	get := func(path string) io.ReadCloser {
		// A separate transport, so that this client keeps its connection.
		client := &http.Client{Transport: &http.Transport{}, Timeout: await.Limit}
		r, err := client.Get("http://" + l.Addr().String() + path)
		if err != nil {
			t.Errorf("get %s: %v", path, err)
			return http.NoBody
		}
		return r.Body
	}
	var readers []io.ReadCloser
	for range 3 {
		readers = append(readers, get("/wait"))
	}
	if !log.holds("no file descriptor is left") {
		t.Error("the log does not say that descriptors were short")
	}
	for range 10 {
		body := get("/")
		if _, err := io.Copy(io.Discard, body); err != nil {
			t.Fatal(err)
		}
		body.Close() // the connection stays open
	}
	readers = append(readers, get("/wait")) // now no connection is idle
	responded := make(chan io.ReadCloser, 1)
	go func() { responded <- get("/") }()
	await.Until(t, "the log says why a client waits", func() bool { return log.holds("clients hold all connections") })
	close(release)
	(<-responded).Close()
	for _, r := range readers {
		r.Close()
	}
	if err := server.Close(); err != nil {
		t.Error(err)
	}
	if err := <-ended; err != http.ErrServerClosed {
		t.Error(err)
	}
}
