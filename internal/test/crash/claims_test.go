//go:build e2e

package crash

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/release"
)

// TestUpgradeToClaims upgrades a cluster of the last version without claims, node by node. Claims then get exactly the open
// runs that the packages of that version would have served.
func TestUpgradeToClaims(t *testing.T) {
	t.Parallel()
	g, old := prepareGroup(t, t.TempDir(), 3), release.Binary(t, event.LevelArchive)
	for _, n := range g.Nodes {
		n.Binary = old
	}
	g.Start()
	g.Settle()
	first := g.Nodes[0]
	want := openRunsOfAllKinds(g, "old-")
	answers(t, first, 404, "POST", "/v1/claims", `{"holder":"h"}`)

	for _, n := range g.Nodes[:2] {
		upgrade(g, n)
		for path, body := range map[string]string{"/v1/claims": `{"holder":"h"}`, "/v1/runs": `{"onBusy":"enqueue"}`} {
			if got := answers(t, n, 503, "POST", path, body); !strings.Contains(got, "upgrade_pending") {
				t.Errorf("%s of %s: %s", path, n.ID, got)
			}
		}
	}
	// Both versions must apply these commands in the same way. A node with another state hash stops.
	want = append(want, openRunsOfAllKinds(g, "mixed-")...)
	mixed := clusterOf(g).ComparedIndex
	await.Until(t, "the versions have compared their states", func() bool {
		g.must("POST", "/v1/runs", `{"started":false}`)
		return clusterOf(g).ComparedIndex > mixed
	})

	upgrade(g, g.Nodes[2])
	awaitClaims(g)
	want = append(want, openRunsOfAllKinds(g, "new-")...)
	claimGets(g, "", want...)
	g.Start() // a new leader finds the ready runs in its state
	claimGets(g, "")
}

// openRunsOfAllKinds creates runs with the requests that all versions know. It returns those that wait for a host, the oldest
// first.
func openRunsOfAllKinds(g *group, prefix string) (ready []string) {
	const (
		started = `{"type":"RUN_STARTED"}`
		said    = `{"type":"CUSTOM","name":"n","value":1}`
		window  = `,"takeoverMs":3600000`
	)
	var expiring []string
	for _, run := range []struct {
		name, members  string
		before, leased string // what is appended before a lease, and with it
		end            string // of its lease; empty: there is none
		ready          bool
	}{
		{name: "asked", members: window, ready: true},
		{name: "asked-without-window", ready: true},
		{name: "expired", members: window, leased: said, end: "expires", ready: true},
		{name: "released-without-window", leased: said, end: "released", ready: true},
		{name: "held", members: window, leased: said, end: "held"},
		{name: "recorded", members: window + `,"holder":"h","leaseMs":600000`, leased: said, end: "released"},
		{name: "not-started", members: window + `,"started":false`},
		{name: "started-by-its-host", members: window + `,"started":false`, leased: started, end: "expires"},
		{name: "written-without-lease", before: said},
		{name: "leased-later", before: said, leased: said, end: "released", ready: true},
	} {
		id := prefix + run.name
		post := func(path, body string, header ...string) { g.must("POST", "/v1/runs/"+id+path, body, header...) }
		g.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":%q%s}`, id, run.members))
		if run.before != "" {
			post("/events", run.before, "Producer-Id", "before", "Producer-Epoch", "0", "Producer-Seq", "0")
		}
		if run.ready {
			ready = append(ready, id)
		}
		if run.end == "" {
			continue
		}
		leaseMs := 600_000
		if run.end == "expires" {
			leaseMs, expiring = 1000, append(expiring, id)
		}
		epoch := gjson.Get(g.must("POST", "/v1/runs/"+id+"/lease", fmt.Sprintf(`{"holder":"h","leaseMs":%d}`, leaseMs)), "epoch").Raw
		post("/events", run.leased, "Run-Epoch", epoch, "Producer-Id", "leased", "Producer-Epoch", "0", "Producer-Seq", "0")
		if run.end == "released" {
			g.must("DELETE", "/v1/runs/"+id+"/lease?takeoverMs=3600000", "", "Run-Epoch", epoch)
		}
	}
	for _, id := range expiring {
		await.Equal(g.t, "the lease of "+id, "lapsed", func() string { return g.member(id, "lease.state") })
	}
	return ready
}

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
	g.Run("restore", backup, "--id", "n1", "--data", g.Nodes[0].Dir, "--bootstrap", g.Members())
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
func (g *group) must(method, path, body string, header ...string) (answer string) {
	g.t.Helper()
	var status int
	header = append(header, "Idempotency-Key", rand.Text())
	await.Until(g.t, "it answers "+method+" "+path, func() bool {
		status, answer = send(g.t, g.Nodes[0], method, path, body, header...)
		return status > 0 && status < 500
	})
	if status >= 300 {
		g.t.Fatalf("%s %s %s: %d %s", method, path, body, status, answer)
	}
	return answer
}
