//go:build e2e

package crash

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/release"
)

const (
	secretRecord = `{"type":"RAW","source":"runlog.record","event":{"step":"model#1","value":"SECRET"}}`
	hiddenRecord = `{"type":"RAW","source":"runlog.record","event":null}`
)

// TestEarlierVersions runs the real binaries of versions that know neither the archive nor step records. These versions
// would show the content of step records to every reader.
func TestEarlierVersions(t *testing.T) {
	t.Parallel()
	for _, level := range []event.Level{event.LevelRetention, event.LevelAccess} {
		t.Run(release.Commit(t, level), func(t *testing.T) {
			old := release.Binary(t, level)
			t.Run("rolling upgrade", func(t *testing.T) { upgradeToSteps(t, old) })
			t.Run("archive", func(t *testing.T) { upgradeToArchive(t, old) })
			t.Run("downgrade after a kill", func(t *testing.T) { downgradeAfterKill(t, old) })
		})
	}
}

func upgradeToSteps(t *testing.T, old string) {
	g := prepareGroup(t, t.TempDir(), 3)
	for _, n := range g.Nodes {
		n.Binary = old
	}
	g.Start()
	g.Settle("n1", "n2", "n3")
	first, last := g.Nodes[0], g.Nodes[2]
	answers(t, first, 200, "POST", "/v1/runs/r/events", `[{"type":"RUN_STARTED"},`+secretRecord+`]`)
	answers(t, first, 404, "GET", "/v1/runs/r/records", "")

	for _, n := range g.Nodes[:2] {
		upgrade(g, n)
		// What the cluster writes after a withdrawal must be the same on all versions. A node with another state hash stops.
		run := "/v1/runs/cancelled-" + n.ID
		answers(t, n, 200, "POST", run+"/events", `[{"type":"RUN_STARTED"},{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f"},
			{"type":"TOOL_CALL_END","toolCallId":"c","metadata":{"runlog.withdrawn":true}},{"type":"TEXT_MESSAGE_START","messageId":"m"}]`)
		answers(t, n, 202, "POST", run+"/cancel", `{"graceMs":0}`)
		events := func(n *localnode.Node) string {
			return answers(t, n, 200, "GET", run+"/events?consistency=linearizable", "")
		}
		await.Until(t, "the run has ended", func() bool { return strings.Contains(events(n), `"ended":true`) })
		if here, there := events(n), events(last); here != there {
			t.Errorf("the new version has\n%s\nthe old one\n%s", here, there)
		}
		for _, request := range [][3]string{
			{"POST", "/v1/runs/r/events", secretRecord},
			{"PUT", "/v1/stream/runs/wrapped", `[{"v":1,"seq":1,"chunk":` + secretRecord + `}]`},
			{"GET", "/v1/runs/r/records"},
			{"GET", "/v1/threads/r/records"},
		} {
			if got := answers(t, n, 503, request[0], request[1], request[2]); !strings.Contains(got, "upgrade_pending") {
				t.Errorf("%s %s: %s", request[0], request[1], got)
			}
		}
		if got := answers(t, n, 200, "GET", "/v1/runs/r/events", ""); !strings.Contains(got, hiddenRecord) {
			t.Errorf("a record from before the upgrade: %s", got)
		}
	}
	mixed := clusterOf(g).ComparedIndex
	await.Until(t, "the versions have compared their states", func() bool {
		answers(t, first, 201, "POST", "/v1/runs", "{}")
		return clusterOf(g).ComparedIndex > mixed
	})

	// This copy of the last node's data is from before the new level.
	last.Stop()
	before := t.TempDir()
	if err := os.CopyFS(before, os.DirFS(last.Dir)); err != nil {
		t.Fatal(err)
	}
	upgrade(g, last)
	await.Until(t, "the cluster has the level", func() bool { return clusterOf(g).Level >= uint64(event.LevelSteps) })
	answers(t, first, 200, "POST", "/v1/runs/later/events", `[{"type":"RUN_STARTED"},`+secretRecord+`]`)
	if got := answers(t, last, 200, "GET", "/v1/runs/later/records?consistency=linearizable", ""); !strings.Contains(got, "SECRET") {
		t.Errorf("the step records: %s", got)
	}

	last.Stop()
	last.Binary = old
	last.Serve("--bootstrap", g.Members())
	if code := last.Exited(); code == 0 || !strings.Contains(last.Log(), "run a newer build") {
		t.Errorf("the old version with upgraded data: exit code %d\n%s", code, last.Log())
	}
	last.Dir = before
	last.Serve("--bootstrap", g.Members())
	await.Until(t, "the others reject it", func() bool { return strings.Contains(last.Log(), "upgrade the node first") })
	if status, got := send(t, last, "GET", "/v1/runs/later/events", ""); status == 200 {
		t.Errorf("the old version with its old data: %s", got)
	}
}

// downgradeAfterKill starts the old version with data whose new level can be only in the Raft log.
func downgradeAfterKill(t *testing.T, old string) {
	g := newGroup(t, 1)
	n := g.Nodes[0]
	answers(t, n, 200, "POST", "/v1/runs/r/events", `[{"type":"RUN_STARTED"},`+secretRecord+`]`)
	n.Kill()
	if err := os.RemoveAll(n.Dir + "/state"); err != nil { // as if nothing had been flushed
		t.Fatal(err)
	}
	n.Binary = old
	n.Serve("--bootstrap", g.Members())
	await.Until(t, "the old version stops", func() bool {
		if _, got := send(t, n, "GET", "/v1/runs/r/events", ""); strings.Contains(got, "SECRET") {
			t.Fatalf("the old version shows %s", got)
		}
		return !n.Running()
	})
	if log, err := os.ReadFile(n.LogFile); err != nil || !strings.Contains(string(log), fmt.Sprintf("command kind %d", event.KindRequireLevel)) {
		t.Errorf("the old version stopped for another reason (%v):\n%s", err, n.Log())
	}
	upgrade(g, n)
	if got := answers(t, n, 200, "GET", "/v1/runs/r/records", ""); !strings.Contains(got, "SECRET") {
		t.Errorf("the new version after the old one: %s", got)
	}
}

// upgrade starts a node again with the current version.
func upgrade(g *group, n *localnode.Node) {
	g.t.Helper()
	if n.Running() {
		n.Stop()
	}
	n.Binary = ""
	g.Restart(n)
}

func clusterOf(g *group) client.Cluster {
	g.t.Helper()
	c, err := g.Client.Cluster(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	return c
}

// sender keeps enough connections for the tests that send side by side.
var sender = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}

// send sends one request to a node. Without a response the status is 0. header has pairs of name and value.
func send(t *testing.T, n *localnode.Node, method, path, body string, header ...string) (status int, answer string) {
	req, err := http.NewRequestWithContext(t.Context(), method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := sender.Do(req)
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
func answers(t *testing.T, n *localnode.Node, want int, method, path, body string) (answer string) {
	t.Helper()
	var status int
	await.Until(t, "it answers "+method+" "+path, func() bool {
		status, answer = send(t, n, method, path, body)
		return !strings.Contains(answer, `"code":"unavailable"`)
	})
	if status != want {
		t.Fatalf("%s: %s %s: %d %s, want status %d", n.ID, method, path, status, answer, want)
	}
	return answer
}
