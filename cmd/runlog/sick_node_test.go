//go:build e2e

package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// listen returns the URL of a new server.
func listen(t *testing.T, h http.HandlerFunc) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// toNode passes requests to node i, which has no socket.
func toNode(c *testcluster.Cluster, i int) http.HandlerFunc {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: strings.TrimPrefix(c.URLs()[i], "http://")})
	proxy.Transport, proxy.ErrorLog = c.HTTP.Transport, log.New(io.Discard, "", 0)
	return proxy.ServeHTTP
}

func refusingURL(t *testing.T) string {
	addr, err := freeport.Addr()
	if err != nil {
		t.Fatal(err)
	}
	return "http://" + addr
}

func awaitUnready(t *testing.T, c *testcluster.Cluster, i int) {
	await.Until(t, "the node has no leader", func() bool {
		return strings.Contains(string(c.Send(i, "GET", "/readyz", "").Body), "no leader is known")
	})
}

func requireOutput(t *testing.T, servers, command, want string) {
	t.Helper()
	code, out, stderr := runlog(append(strings.Fields(command), "--server", servers)...)
	if code != exitOK || !strings.Contains(out, want) || strings.Contains(stderr, "warning") {
		t.Errorf("%s: exit code %d, want %q in:\n%s%s", command, code, want, out, stderr)
	}
}

// addJobs creates an open and a failed run through a node.
func addJobs(c *testcluster.Cluster, node int) {
	c.Must(201, node, "POST", "/v1/runs", `{"runId":"job-open","threadId":"ana:1","agent":"billing"}`)
	c.Must(200, node, "POST", "/v1/runs/job-failed/events", `[{"type":"RUN_STARTED"},{"type":"RUN_ERROR","message":"no"}]`)
}

func TestFirstNodeIsSick(t *testing.T) {
	t.Parallel()
	for name, sicken := range map[string]func(*testing.T, *testcluster.Cluster, int) http.HandlerFunc{
		"cut off": func(t *testing.T, c *testcluster.Cluster, i int) http.HandlerFunc {
			c.Isolate(i)
			awaitUnready(t, c, i)
			return toNode(c, i)
		},
		"removed": func(t *testing.T, c *testcluster.Cluster, i int) http.HandlerFunc {
			if err := c.Client(client.Config{}).RemoveNode(t.Context(), fmt.Sprint("n", i+1)); err != nil {
				t.Fatal(err)
			}
			await.Until(t, "the node is not ready", func() bool { return c.Send(i, "GET", "/readyz", "").Status != 200 })
			return toNode(c, i)
		},
		"silent": func(t *testing.T, _ *testcluster.Cluster, _ int) http.HandlerFunc {
			return func(http.ResponseWriter, *http.Request) { <-t.Context().Done() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testcluster.Start(t)
			sick, leader := c.Follower(), c.Leader()
			servers := listen(t, sicken(t, c, sick)) + "," + listen(t, toNode(c, leader))
			addJobs(c, leader)
			requireOutput(t, servers, "runs", "job-open")
			requireOutput(t, servers, "threads", "ana:1")
			requireOutput(t, servers, "retain job-open 1h", "is kept")
			requireOutput(t, servers, "backup", `"runs":2`)
			requireOutput(t, servers, "cancel --agent billing", "job-open: cancel requested")
			requireOutput(t, servers, "cluster transfer", "leader n")
		})
	}
}

// A node that was cut off a moment ago still says that it is ready.
func TestSelectionsAreLinearizable(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t)
	sick, leader := c.Follower(), c.Leader()
	unaware := http.NewServeMux()
	unaware.Handle("/readyz", toNode(c, leader))
	unaware.Handle("/", toNode(c, sick))
	servers := listen(t, unaware.ServeHTTP) + "," + listen(t, toNode(c, leader))
	c.Isolate(sick)
	addJobs(c, leader)
	var commands sync.WaitGroup
	commands.Go(func() { requireOutput(t, servers, "cancel --agent billing", "job-open: cancel requested") })
	commands.Go(func() { requireOutput(t, servers, "retry --status failed --dry-run", "job-failed") })
	commands.Wait()
}

func TestCommandsWithoutMajority(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t)
	addJobs(c, 0)
	c.Settle()
	c.Stop(1)
	c.Stop(2)
	awaitUnready(t, c, 0)
	servers := refusingURL(t) + "," + listen(t, toNode(c, 0)) + "," + refusingURL(t)
	var commands sync.WaitGroup
	for command, want := range map[string]int{
		"runs": exitOK, "threads": exitOK, "transcript job-failed": exitOK,
		"cancel --agent other": exitFailed, "retry --agent other": exitFailed, "erase --prefix bob:": exitFailed,
		"backup": exitFailed, "agents pause billing": exitFailed, "cluster retention --max-runs 5": exitFailed,
	} {
		commands.Go(func() {
			code, _, stderr := runlog(append(strings.Fields(command), "--server", servers)...)
			if code != want || !strings.Contains(stderr, "no leader") || strings.Contains(stderr, "refused") {
				t.Errorf("%s: exit code %d: %s", command, code, stderr)
			}
		})
	}
	commands.Wait()
}

// net/http reads the variables once, so each command needs a process.
func TestErrorsNameTheProxy(t *testing.T) {
	t.Parallel()
	failingProxy := listen(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no route", http.StatusBadGateway) })
	node := strings.Replace(refusingURL(t), "127.0.0.1", "LOCALHOST", 1) // only the usual spelling bypasses a proxy
	var commands sync.WaitGroup
	for _, proxy := range []string{failingProxy, refusingURL(t)} {
		host := strings.TrimPrefix(proxy, "http://")
		for _, command := range []string{"runs", "tail r", "backup", "ready"} {
			commands.Go(func() {
				cmd := exec.Command("runlog", append(strings.Fields(command), "--server", node)...)
				cmd.Env = []string{"HTTP_PROXY=http://ana:secret@" + host}
				out, err := cmd.CombinedOutput()
				text := string(out)
				if err == nil || !strings.Contains(text, host+" from HTTP_PROXY") || strings.Contains(text, "secret") || strings.Contains(text, "runlog dev") {
					t.Errorf("%s: %v: %s", command, err, text)
				}
			})
		}
	}
	commands.Wait()
}
