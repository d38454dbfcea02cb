//go:build e2e

package crash

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/test/await"
)

// TestRestoreWaitingRuns restores a backup with runs that wait for each reason.
func TestRestoreWaitingRuns(t *testing.T) {
	t.Parallel()
	old := newGroup(t, 1)
	awaitClaims(old)
	create := func(id, members string) { old.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,%s}`, id, members)) }
	const limit, queued = `"limit":{"key":"k","max":1}`, `"threadId":"t","onBusy":"enqueue"`
	create("first", queued+","+limit)
	claimGets(old, "", "first")
	create("second", queued)
	create("third", queued)
	create("limited", limit)
	create("named", `"agent":"a"`)
	create("tomorrow", fmt.Sprint(`"startAt":`, time.Now().Add(24*time.Hour).UnixMilli()))
	create("soon", fmt.Sprint(`"agent":"timed","startAt":`, time.Now().Add(2*time.Second).UnixMilli()))
	backup := filepath.Join(old.Dir, "backup")
	old.Run("backup", "-o", backup, "--server", old.Servers())
	old.Nodes[0].Kill()

	g := prepareGroup(t, t.TempDir(), 1)
	g.Run("restore", backup, "--keep-keys", "--resume", "--id", "n1", "--data", g.Nodes[0].Dir, "--bootstrap", g.Members())
	g.Start()
	for id, want := range map[string]string{"second": "thread", "third": "thread", "limited": "limit", "named": "host", "tomorrow": "time"} {
		if got := g.member(id, "wait.for"); got != want {
			t.Errorf("%s waits for %q, want %s", id, got, want)
		}
	}
	claimGets(g, "")
	claimGets(g, "a", "named")
	await.Equal(t, "what the run with a start time waits for", "host", func() string { return g.member("soon", "wait.for") })
	claimGets(g, "timed", "soon")
	g.must("POST", "/v1/runs/first/cancel", `{"withinMs":0}`)
	await.Equal(t, "the status of the first run", "cancelled", func() string { return g.member("first", "status") })
	claimGets(g, "", "second", "limited")
}

// awaitClaims waits until the first node accepts claims.
func awaitClaims(g *group) {
	g.t.Helper()
	await.Equal(g.t, "the status of a claim", 200, func() int {
		status, _ := send(g.t, g.Nodes[0], "POST", "/v1/claims", `{"holder":"h","max":0}`)
		return status
	})
}

// claimGets checks which runs one claim gets.
func claimGets(g *group, agent string, want ...string) {
	g.t.Helper()
	body := `{"holder":"claims","max":100,"leaseMs":600000`
	if agent != "" {
		body += fmt.Sprintf(`,"agent":%q`, agent)
	}
	var got []string
	for _, id := range gjson.Get(g.must("POST", "/v1/claims", body+"}"), "runs.#.runId").Array() {
		got = append(got, id.Str)
	}
	if !slices.Equal(got, want) {
		g.t.Errorf("a claim for the agent %q has got\n%v, want\n%v", agent, got, want)
	}
}

// member returns a field of a run's JSON.
func (g *group) member(run, path string) string {
	g.t.Helper()
	return gjson.Get(g.must("GET", "/v1/runs/"+run+"?consistency=linearizable", ""), path).Str
}

// must sends a request to the first node, and repeats it while the cluster cannot respond. It must succeed.
func (g *group) must(method, path, body string, header ...string) (response string) {
	g.t.Helper()
	var status int
	header = append(header, "Idempotency-Key", rand.Text())
	await.Until(g.t, "it answers "+method+" "+path, func() bool {
		status, response = send(g.t, g.Nodes[0], method, path, body, header...)
		return status > 0 && status < 500
	})
	if status >= 300 {
		g.t.Fatalf("%s %s %s: %d %s", method, path, body, status, response)
	}
	return response
}
