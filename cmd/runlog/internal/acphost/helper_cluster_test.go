package acphost_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/pipes"
	"github.com/runlog/runlog/internal/test/scriptedagent"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// leaseMs is short, so that little time must pass after a host has died.
const leaseMs = 1000

// stage has a cluster, the disk of an agent, and hosts that start and end. All connections are pipes.
type stage struct {
	*client.Client
	t    *testing.T
	ctx  context.Context
	disk string
	// refuseTakeover makes the next request for a lease fail.
	refuseTakeover atomic.Bool
	// proxyLimit is the size above which a proxy rejects an append. 0 means that there is no proxy.
	proxyLimit int64
	// observe sees each request to the cluster. Set it before the first host starts.
	observe func(*http.Request)

	toNodes   http.RoundTripper
	toHosts   *http.Client
	listeners sync.Map // of the hosts, by address
	started   int      // number of hosts
}

// onStage runs a test in virtual time.
func onStage(t *testing.T, test func(*testing.T, *stage)) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) { test(t, newStage(t, c)) })
}

func newStage(t *testing.T, cluster *testcluster.Cluster) *stage {
	s := &stage{t: t, disk: t.TempDir(), observe: func(*http.Request) {}}
	toNodes, toHosts := &http.Transport{DialContext: cluster.Dial}, &http.Transport{DialContext: s.dialHost}
	t.Cleanup(toNodes.CloseIdleConnections)
	t.Cleanup(toHosts.CloseIdleConnections)
	s.toNodes, s.toHosts = toNodes, &http.Client{Transport: toHosts}
	c, err := client.New(client.Config{Servers: cluster.URLs(), HTTPClient: &http.Client{Transport: s}, RetryFor: await.Limit})
	if err != nil {
		t.Fatal(err)
	}
	ctx, done := context.WithTimeout(t.Context(), await.Limit)
	t.Cleanup(done)
	s.Client, s.ctx = c, ctx
	return s
}

func (s *stage) dialHost(ctx context.Context, _, addr string) (net.Conn, error) {
	l, _ := s.listeners.Load(addr)
	return l.(*pipes.Listener).Dial(ctx)
}

// RoundTrip sends a request to the cluster.
func (s *stage) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context()) // observe may replace its body
	s.observe(r)
	if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/lease") && s.refuseTakeover.Swap(false) {
		return problemResponse(http.StatusForbidden, "forbidden"), nil
	}
	if s.proxyLimit > 0 && strings.HasSuffix(r.URL.Path, "/events") && r.ContentLength > s.proxyLimit {
		w := httptest.NewRecorder()
		http.Error(w, "Request Entity Too Large", http.StatusRequestEntityTooLarge)
		return w.Result(), nil
	}
	return s.toNodes.RoundTrip(r)
}

func problemResponse(status int, code string) *http.Response {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type":"urn:runlog:problem:%s","code":%[1]q}`, code)
	return w.Result()
}

// theatre is a host with its HTTP server.
type theatre struct {
	*acphost.Host
	url  string
	stop func() // like a death: nothing is released
}

// setup is the configuration of a host and of its scripted agent.
type setup struct {
	acphost.Config
	disk, traits string
}

func (c *setup) launch() (acphost.Instance, error) {
	a := scriptedagent.Start(c.disk, c.traits)
	return acphost.Instance{PID: a.PID, Input: a.Input, Output: a.Output, Kill: a.Kill, Wait: a.Wait}, nil
}

// host starts a host. adjust changes the configuration first.
func (s *stage) host(adjust ...func(*setup)) *theatre {
	s.t.Helper()
	cfg := &setup{disk: s.disk, traits: "load"}
	cfg.Config = acphost.Config{
		Client: s.Client, Name: "a", Agent: "mock", LeaseMs: leaseMs, TakeoverMs: 60_000, AcceptRuns: true, Launch: cfg.launch,
		Logger: slog.New(slog.NewTextHandler(s.t.Output(), nil)), AgentLog: s.t.Output(),
	}
	for _, change := range adjust {
		change(cfg)
	}
	h, err := acphost.New(cfg.Config)
	if err != nil {
		s.t.Fatal(err)
	}
	s.started++
	addr := fmt.Sprintf("host%d.http:80", s.started)
	listener, server := pipes.Listen(addr), &http.Server{Handler: h.Handler()}
	s.listeners.Store(addr, listener)
	var serving sync.WaitGroup // also counts the connections, so that no request outlives the host
	server.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			serving.Add(1)
		case http.StateClosed, http.StateHijacked:
			serving.Done()
		}
	}
	serving.Go(func() { _ = server.Serve(listener) }) // it ends only when it is closed
	stop := sync.OnceFunc(func() {
		h.Close()
		server.Close()
		serving.Wait()
	})
	s.t.Cleanup(stop)
	return &theatre{h, "http://" + addr, stop}
}

// emptyDisk gives the host another name, and its agent an empty disk.
func (s *stage) emptyDisk(name event.HolderID) func(*setup) {
	dir := filepath.Join(s.disk, string(name))
	if err := os.Mkdir(dir, 0o700); err != nil {
		s.t.Fatal(err)
	}
	return func(c *setup) { c.Name, c.disk = name, dir }
}

// traits sets the traits of the scripted agent.
func traits(list string) func(*setup) {
	return func(c *setup) { c.traits = list }
}

func ownRunsOnly(c *setup) { c.AcceptRuns = false }

// journal returns the requests of one kind that the agents on a disk have received.
func (s *stage) journal(dir, kind string) []string {
	s.t.Helper()
	lines, err := scriptedagent.Journal(dir)
	if err != nil {
		s.t.Fatal(err)
	}
	var of []string
	for _, line := range lines {
		if rest, ok := strings.CutPrefix(line, kind+" "); ok {
			of = append(of, rest)
		}
	}
	return of
}

// signal lets the agent do its step "when NAME".
func (s *stage) signal(name string) {
	if err := os.WriteFile(filepath.Join(s.disk, name), nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// lastOf returns the newest line of one kind in the agent's journal.
func (s *stage) lastOf(kind string) string {
	if all := s.journal(s.disk, kind); len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

// ended waits for the end of a run.
func (s *stage) ended(id event.RunID) event.Run {
	s.t.Helper()
	read := func() event.Run {
		run, _ := s.Run(s.ctx, id, client.View{Linearizable: true}) // the next attempt may succeed
		return run
	}
	return await.Value(s.t, string(id)+" has ended", read, func(run event.Run) bool { return run.Ended })
}
