package crash

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
)

const (
	secretRecord = `{"type":"RAW","source":"runlog.record","event":{"step":"model#1","value":"SECRET"}}`
	hiddenRecord = `{"type":"RAW","source":"runlog.record","event":null}`
)

// TestEarlierVersions runs the real binaries of versions that know neither the archive nor step records. These versions
// would show the content of step records to every reader.
func TestEarlierVersions(t *testing.T) {
	if testing.Short() {
		t.Skip("builds earlier versions and starts processes")
	}
	t.Parallel()
	for _, commit := range []string{"2afd720", "9ba5a33"} {
		t.Run(commit, func(t *testing.T) {
			if exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run() != nil {
				t.Skip("this clone does not have the commit: run git fetch --unshallow")
			}
			old, err := localnode.BinaryAt(commit, t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			t.Run("rolling upgrade", func(t *testing.T) { upgradeToSteps(t, old) })
			t.Run("archive", func(t *testing.T) { upgradeToArchive(t, old) })
			t.Run("downgrade after a kill", func(t *testing.T) { downgradeAfterKill(t, old) })
		})
	}
}

func upgradeToSteps(t *testing.T, old string) {
	g := &group{t: t, dir: t.TempDir()}
	for i := range 3 {
		g.nodes = append(g.nodes, NewNode(t, g.dir, fmt.Sprintf("n%d", i+1)))
		g.nodes[i].Binary = old
	}
	g.restart(g.nodes...)
	g.connect()
	g.settled("n1", "n2", "n3")
	first, last := g.nodes[0], g.nodes[2]
	answers(first, 200, "POST", "/v1/runs/r/events", `[{"type":"RUN_STARTED"},`+secretRecord+`]`)
	answers(first, 404, "GET", "/v1/runs/r/records", "")

	for _, n := range g.nodes[:2] {
		upgrade(g, n)
		// What the cluster writes after a withdrawal must be the same on all versions. A node with another state hash stops.
		run := "/v1/runs/cancelled-" + n.ID
		answers(n, 200, "POST", run+"/events", `[{"type":"RUN_STARTED"},{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f"},
			{"type":"TOOL_CALL_END","toolCallId":"c","metadata":{"runlog.withdrawn":true}},{"type":"TEXT_MESSAGE_START","messageId":"m"}]`)
		answers(n, 202, "POST", run+"/cancel", `{"graceMs":0}`)
		events := func(n *Node) string { return answers(n, 200, "GET", run+"/events?consistency=linearizable", "") }
		n.Eventually("the run has ended", func() bool { return strings.Contains(events(n), `"ended":true`) })
		if here, there := events(n), events(last); here != there {
			t.Errorf("the new version has\n%s\nthe old one\n%s", here, there)
		}
		for _, request := range [][3]string{
			{"POST", "/v1/runs/r/events", secretRecord},
			{"PUT", "/v1/stream/runs/wrapped", `[{"v":1,"seq":1,"chunk":` + secretRecord + `}]`},
			{"GET", "/v1/runs/r/records"},
			{"GET", "/v1/threads/r/records"},
		} {
			if got := answers(n, 503, request[0], request[1], request[2]); !strings.Contains(got, "upgrade_pending") {
				t.Errorf("%s %s: %s", request[0], request[1], got)
			}
		}
		if got := answers(n, 200, "GET", "/v1/runs/r/events", ""); !strings.Contains(got, hiddenRecord) {
			t.Errorf("a record from before the upgrade: %s", got)
		}
	}
	mixed := clusterOf(g).ComparedIndex
	first.Eventually("the versions have compared their states", func() bool {
		answers(first, 201, "POST", "/v1/runs", "{}")
		return clusterOf(g).ComparedIndex > mixed
	})

	// This copy of the last node's data is from before the new level.
	last.Stop()
	before := t.TempDir()
	if err := os.CopyFS(before, os.DirFS(last.Dir)); err != nil {
		t.Fatal(err)
	}
	upgrade(g, last)
	first.Eventually("the cluster has the level", func() bool { return clusterOf(g).Level >= uint64(event.LevelSteps) })
	answers(first, 200, "POST", "/v1/runs/later/events", `[{"type":"RUN_STARTED"},`+secretRecord+`]`)
	if got := answers(last, 200, "GET", "/v1/runs/later/records?consistency=linearizable", ""); !strings.Contains(got, "SECRET") {
		t.Errorf("the step records: %s", got)
	}

	last.Stop()
	last.Binary = old
	last.Serve("--bootstrap", g.bootstrap())
	if code := last.Exited(); code == 0 || !strings.Contains(last.Log(), "run a newer build") {
		t.Errorf("the old version with upgraded data: exit code %d\n%s", code, last.Log())
	}
	last.Dir = before
	last.Serve("--bootstrap", g.bootstrap())
	last.Eventually("the others reject it", func() bool { return strings.Contains(last.Log(), "upgrade the node first") })
	if status, got := send(last, "GET", "/v1/runs/later/events", ""); status == 200 {
		t.Errorf("the old version with its old data: %s", got)
	}
}

// downgradeAfterKill starts the old version with data whose new level can be only in the Raft log.
func downgradeAfterKill(t *testing.T, old string) {
	g := newGroup(t, 1)
	n := g.nodes[0]
	answers(n, 200, "POST", "/v1/runs/r/events", `[{"type":"RUN_STARTED"},`+secretRecord+`]`)
	n.Kill()
	if err := os.RemoveAll(n.Dir + "/state"); err != nil { // as if nothing had been flushed
		t.Fatal(err)
	}
	n.Binary = old
	n.Serve("--bootstrap", g.bootstrap())
	n.Eventually("the old version stops", func() bool {
		if _, got := send(n, "GET", "/v1/runs/r/events", ""); strings.Contains(got, "SECRET") {
			t.Fatalf("the old version shows %s", got)
		}
		return !n.Running()
	})
	if log, err := os.ReadFile(n.LogFile); err != nil || !strings.Contains(string(log), fmt.Sprintf("command kind %d", event.KindRequireLevel)) {
		t.Errorf("the old version stopped for another reason (%v):\n%s", err, n.Log())
	}
	upgrade(g, n)
	if got := answers(n, 200, "GET", "/v1/runs/r/records", ""); !strings.Contains(got, "SECRET") {
		t.Errorf("the new version after the old one: %s", got)
	}
}

// upgrade starts a node again with the current version.
func upgrade(g *group, n *Node) {
	g.t.Helper()
	if n.Running() {
		n.Stop()
	}
	n.Binary = ""
	g.restart(n)
}

func clusterOf(g *group) client.Cluster {
	g.t.Helper()
	c, err := g.cl.Cluster(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	return c
}

// send sends one request to a node. Without an answer the status is 0.
func send(n *Node, method, path, body string) (status int, answer string) {
	req, err := http.NewRequestWithContext(n.t.Context(), method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(b)
}

// answers sends a request until the node has a leader for it, and checks the status.
func answers(n *Node, want int, method, path, body string) (answer string) {
	n.t.Helper()
	var status int
	n.Eventually("it answers "+method+" "+path, func() bool {
		status, answer = send(n, method, path, body)
		return !strings.Contains(answer, `"code":"unavailable"`)
	})
	if status != want {
		n.t.Fatalf("%s: %s %s: %d %s, want status %d", n.ID, method, path, status, answer, want)
	}
	return answer
}
