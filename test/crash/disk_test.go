//go:build e2e

package crash

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/diskfault"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/tier"
)

var hangs = flag.Int("hangs", tier.Pick(1, 10), "how many times TestHungDisk freezes a leader's disk")

// Marks of the small disks of these tests, in MiB.
const lowMiB, fullMiB = 96, 48

var marks = []string{"--disk-low", fmt.Sprint(lowMiB), "--disk-full", fmt.Sprint(fullMiB)}

// disks mounts a disk for each node below dir. Nodes that are created later are killed before the disks are
// unmounted. If nothing can be mounted, the test is skipped.
func disks[D any](t *testing.T, dir string, mount func(testing.TB, string, uint64) (D, error), mib uint64, ids ...string) map[string]D {
	t.Helper()
	all := map[string]D{}
	for _, id := range ids {
		d, err := mount(t, filepath.Join(dir, id), mib<<20)
		if err != nil {
			t.Skipf("a disk of its own takes root and a system that mounts: %v", err)
		}
		all[id] = d
	}
	return all
}

// get returns the status and body of a node's response. Without a response the status is empty.
func get(n *localnode.Node, path string) (status int, body string) {
	web := http.Client{Timeout: 5 * time.Second}
	resp, err := web.Get(n.URL() + path)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b)
}

func suspended(n *localnode.Node) func() bool {
	return func() bool {
		_, body := get(n, "/healthz")
		return strings.Contains(body, "suspended")
	}
}

// traffic is a set of writers and tails that run during a test.
type traffic struct {
	g              *group
	stop, hangUp   context.CancelFunc // stop ends the writers, hangUp the tails
	writers, tails sync.WaitGroup
	acked, seen    [3][]string
}

func (tr *traffic) run(i int) event.RunID { return event.RunID(fmt.Sprintf("traffic-%d", i)) }

func (g *group) drive() *traffic {
	tr := &traffic{g: g}
	writing, stop := context.WithCancel(g.t.Context())
	reading, hangUp := context.WithCancel(g.t.Context())
	tr.stop, tr.hangUp = stop, hangUp
	for i := range tr.acked {
		appendOne(g.t, g.Client, tr.run(i), 0, `{"type":"RUN_STARTED"}`)
		tr.writers.Go(func() { tr.acked[i] = writeUntil(writing, g.t, g.Client, tr.run(i)) })
		tr.tails.Go(func() { tr.seen[i] = tail(reading, g.t, g.Client, tr.run(i)) })
	}
	return tr
}

// end stops the writers. It compares their results with the events that the tails saw and that every node has.
func (tr *traffic) end() {
	defer tr.hangUp()
	tr.stop()
	tr.writers.Wait()
	if tr.g.t.Failed() {
		tr.hangUp() // a run has no end if its writer gave up
	}
	tr.tails.Wait()
	for i := range tr.acked {
		if !slices.Equal(tr.seen[i], tr.acked[i]) {
			tr.g.t.Errorf("a tail saw %d events, %d were acknowledged", len(tr.seen[i]), len(tr.acked[i]))
		}
		for _, n := range tr.g.Nodes {
			if got := readAll(tr.g.t, n.URL(), tr.run(i)); !slices.Equal(got, tr.acked[i]) {
				tr.g.t.Errorf("%s has %d events, %d were acknowledged", n.ID, len(got), len(tr.acked[i]))
			}
		}
	}
	tr.g.t.Logf("%d events", len(tr.acked[0])+len(tr.acked[1])+len(tr.acked[2]))
}

// TestFullDiskOfOneNode fills the leader's disk during writes and tails. The other nodes continue. The node
// waits, also after a restart, and catches up by itself when there is space.
func TestFullDiskOfOneNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disks := disks(t, dir, diskfault.NewFillable, 400, "n1", "n2", "n3")
	g := prepareGroup(t, dir, 3, marks...)
	g.Start()
	tr := g.drive()
	n := g.Leader()
	disks[n.ID].Fill(fullMiB / 2 << 20)
	await.Until(t, "the node is suspended", suspended(n))
	if status, body := get(n, "/readyz"); status != 503 || !strings.Contains(body, `"disk"`) {
		t.Errorf("readyz of a suspended node: %d %s", status, body)
	}
	if status, body := get(n, "/v1/runs"); status != 503 || !strings.Contains(body, `"no_space"`) {
		t.Errorf("a request to a suspended node: %d %s", status, body)
	}
	appendOne(t, g.Client, "meanwhile", 0, `{"type":"RUN_STARTED"}`)
	n.Kill()
	n.Serve(append(marks, "--bootstrap", g.Members())...)
	await.Until(t, "the node is suspended after its start", suspended(n))
	disks[n.ID].Empty()
	n.WaitReady()
	tr.end()
}

// post appends to a run without retries.
func post(t *testing.T, n *localnode.Node, run, body string) (status int, code string, retryAfter string) {
	t.Helper()
	resp, err := http.Post(n.URL()+"/v1/runs/"+run+"/events", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var p struct{ Code string }
	_ = json.NewDecoder(resp.Body).Decode(&p) // the code is empty after a success
	return resp.StatusCode, p.Code, resp.Header.Get("Retry-After")
}

// noise returns an event that cannot be compressed.
func noise(rnd *rand.Rand, size int) string {
	b := make([]byte, size)
	for i := range b {
		b[i] = "abcdefghijklmnopqrstuvwxyz ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-"[rnd.IntN(64)]
	}
	return `{"type":"CUSTOM","name":"n","value":"` + string(b) + `"}`
}

// TestFullDisksOfAllNodes: appends fill all disks equally. They are rejected with a clear error before any disk
// is full. Reads still work, and runs can be ended and deleted. When there is space again, the same processes
// accept appends.
func TestFullDisksOfAllNodes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disks := disks(t, dir, diskfault.NewFillable, 400, "n1", "n2", "n3")
	g := prepareGroup(t, dir, 3, marks...)
	g.Start()
	appendOne(t, g.Client, "old", 0, `{"type":"RUN_STARTED"}`)
	appendOne(t, g.Client, "old", 1, `{"type":"RUN_FINISHED"}`)
	for _, d := range disks {
		d.Fill((lowMiB + 8) << 20)
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	acked := []string{`{"type":"RUN_STARTED"}`}
	appendOne(t, g.Client, "r", 0, acked[0])
	for {
		raw := noise(rnd, 200<<10)
		status, code, retry := post(t, g.Nodes[len(acked)%3], "r", raw)
		if status == 503 && code == "no_space" && retry != "" {
			break
		}
		if status != 200 || len(acked) > 1000 {
			t.Fatalf("append %d: %d %s, Retry-After %q", len(acked), status, code, retry)
		}
		acked = append(acked, raw)
	}
	for _, n := range g.Nodes {
		if status, body := get(n, "/readyz"); status != 200 {
			t.Errorf("%s serves reads and is not ready: %s", n.ID, body)
		}
		if got := readAll(t, n.URL(), "r"); !slices.Equal(got, acked) {
			t.Errorf("%s has %d events, %d were acknowledged", n.ID, len(got), len(acked))
		}
	}
	if status, code, _ := post(t, g.Nodes[0], "r", `{"type":"RUN_FINISHED"}`); status != 200 {
		t.Errorf("the run's end: %d %s", status, code)
	}
	if err := g.Client.DeleteRun(t.Context(), "old"); err != nil {
		t.Errorf("a deletion: %v", err)
	}
	for _, d := range disks {
		d.Empty()
	}
	appendOne(t, g.Client, "new", 0, `{"type":"RUN_STARTED"}`)
	for _, n := range g.Nodes {
		if strings.Contains(n.Log(), "suspended") {
			t.Errorf("%s was suspended:\n%s", n.ID, n.Log())
		}
		if got := readAll(t, n.URL(), "new"); len(got) != 1 {
			t.Errorf("%s has %d events of the new run", n.ID, len(got))
		}
	}
	t.Logf("%d MiB were taken", len(acked)*200>>10)
}

// TestHungDisk freezes the leader's disk, which also has its log file. Another node leads within seconds. The
// frozen process cannot exit, but nobody waits for it.
func TestHungDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disks := disks(t, dir, diskfault.NewFreezable, 1000, "n1", "n2", "n3")
	g := prepareGroup(t, dir, 0)
	for id := range disks {
		n := localnode.New(t, dir, id)
		n.LogFile = filepath.Join(n.Dir, "node.log")
		g.Nodes = append(g.Nodes, n)
	}
	serve := func(n *localnode.Node) { n.Serve(append(marks, "--bootstrap", g.Members())...) }
	for _, n := range g.Nodes {
		serve(n)
	}
	for _, n := range g.Nodes {
		n.WaitReady()
	}
	g.Connect()
	tr := g.drive()
	var stalls []time.Duration
	for range *hangs {
		n := g.Leader()
		others, err := client.New(client.Config{Servers: slices.DeleteFunc(strings.Split(g.Servers(), ","), func(u string) bool { return u == n.URL() }), RetryFor: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		disks[n.ID].Freeze()
		began := time.Now()
		appendOne(t, others, event.RunID(fmt.Sprintf("after-%d", len(stalls))), 0, `{"type":"RUN_STARTED"}`)
		stalls = append(stalls, time.Since(began))
		await.Until(t, "the node closes the connections of its clients", func() bool {
			began := time.Now()
			status, _ := get(n, "/healthz")
			return status == 0 && time.Since(began) < time.Second
		})
		disks[n.ID].Thaw()
		if code := n.Exited(); code != 1 {
			t.Errorf("exit code %d\n%s", code, n.Log())
		}
		serve(n)
		n.WaitReady()
	}
	tr.end()
	if longest := slices.Max(stalls); longest > 15*time.Second {
		t.Errorf("no append for %s", longest)
	}
	t.Logf("%d frozen disks: from the freeze to the next acknowledged append %s", len(stalls), quantiles(stalls))
}

// TestStartWithoutSpace starts a single node on an almost full disk, with marks that do not prevent the start.
// Wherever the start fails, the data stays valid, and the node works again when there is space.
func TestStartWithoutSpace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disk := disks(t, dir, diskfault.NewFillable, 400, "n1")["n1"]
	n := localnode.New(t, dir, "n1")
	g := prepareGroup(t, dir, 0)
	g.Nodes = append(g.Nodes, n)
	args := []string{"--bootstrap", g.Members(), "--disk-low", "1", "--disk-full", "0"}
	n.Serve(args...)
	n.WaitReady()
	g.Connect()
	g.fill("r", 10)
	n.Stop()
	disk.Fill(0)
	for pages := range 8 {
		if pages > 0 {
			disk.Grow(4 << 10)
		}
		n.Serve(args...)
		await.Until(t, "the node ends or starts", func() bool { return !n.Running() || n.Ready() })
		n.Kill()
		if strings.Contains(n.Log(), "damage") {
			t.Fatalf("with space for %d pages:\n%s", pages, n.Log())
		}
	}
	disk.Empty()
	n.Serve(args...)
	n.WaitReady()
	g.holds(n, "r", 10)
}
