//go:build e2e

package archive

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// cluster is a cluster of processes with the writes and checks that the tests of this package share.
type cluster struct {
	*localnode.Cluster
	t *testing.T
}

// newCluster prepares nodes, and does not start them.
func newCluster(t *testing.T, size int, flags ...string) *cluster {
	c := &cluster{localnode.NewCluster(t, t.TempDir(), size, flags...), t}
	c.Client = must(client.New(client.Config{Servers: c.URLs(), RetryFor: await.Limit, AttemptTimeout: 20 * time.Second}))(t)
	return c
}

// restart starts all nodes, which also empties their caches.
func (c *cluster) restart() *cluster {
	c.t.Helper()
	c.Start()
	return c
}

// command runs a command that asks the cluster, and checks whether it succeeds and what it prints.
func (c *cluster) command(succeeds bool, line string, want ...string) {
	c.t.Helper()
	runlog(c.t, succeeds, append(strings.Fields(line), "--server", c.Servers()), want...)
}

func runlog(t *testing.T, succeeds bool, args []string, want ...string) {
	t.Helper()
	out, err := localnode.Command(t, args...)
	t.Logf("runlog %s\n%s", strings.Join(args, " "), out)
	if (err == nil) != succeeds {
		t.Fatalf("the command ended with error %v", err)
	}
	expectText(t, "the output", out, want...)
}

// await waits for a status of the archive.
func (c *cluster) await(what string, holds func(event.ArchiveStatus) bool) {
	c.t.Helper()
	await.Until(c.t, what, func() bool {
		s, err := c.Client.Archive(c.t.Context())
		return err == nil && holds(s)
	})
}

// archiveAll switches the archive on, and waits until it has a backup and this number of runs.
func (c *cluster) archiveAll(runs int) {
	c.t.Helper()
	must(c.Client.SetArchive(c.t.Context(), event.ArchiveChange{Enabled: new(true), KeepLocalMs: new(int64(0))}))(c.t)
	c.await(fmt.Sprintf("the archive has %d runs", runs), func(s event.ArchiveStatus) bool {
		return s.ArchivedRuns == int64(runs) && s.WaitingRuns == 0 && s.BaseAt != nil && s.BackupLagMs == 0 && s.Problem == ""
	})
}

// awaitDropped waits until no node has its own copy of a run. Reads of runs are the only requests for a range of a pack.
func (c *cluster) awaitDropped(b *testBucket, id event.RunID) {
	c.t.Helper()
	b.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Range") != "" && strings.Contains(r.URL.Path, "/packs/") {
			w.WriteHeader(http.StatusTeapot)
			return true
		}
		return false
	}))
	defer b.intercept.Store(nil)
	for _, n := range c.Nodes {
		await.Until(c.t, "it has dropped its copy", func() bool { return strings.Contains(get(c.t, n, eventsOf(id)), "archive_unavailable") })
	}
}

// write writes an ended run.
func (c *cluster) write(run client.NewRun, events ...string) event.RunID {
	c.t.Helper()
	run.Grammar = event.GrammarLenient
	run.Started = new(!strings.Contains(events[0], "RUN_STARTED"))
	must(c.Client.CreateRun(c.t.Context(), run))(c.t)
	batch := event.Batch{Run: run.RunID, Producer: &event.Producer{ID: "test"}}
	for _, e := range agentrun.Legal(append(events, `{"type":"RUN_FINISHED"}`), false) {
		batch.Events = append(batch.Events, withoutIDs(e))
	}
	must(c.Client.Append(c.t.Context(), batch))(c.t)
	return run.RunID
}

// withoutIDs removes the ids of the recording's run and thread from an event. The other values keep their meaning.
func withoutIDs(e event.Event) event.Event {
	var members map[string]json.RawMessage
	if json.Unmarshal(e.Raw, &members) != nil || members["runId"] == nil && members["threadId"] == nil {
		return e
	}
	delete(members, "runId")
	delete(members, "threadId")
	e.Raw, _ = json.Marshal(members) // it was valid JSON
	return e
}

// writeAll writes recorded or generated runs, ten in each thread.
func (c *cluster) writeAll(name string, runs ...[]event.Event) (ids []event.RunID) {
	c.t.Helper()
	for i, events := range runs {
		var lines []string
		for _, e := range events {
			lines = append(lines, string(e.Raw))
		}
		if len(lines) > 0 {
			run := client.NewRun{RunID: event.RunID(fmt.Sprintf("%s-%03d", name, i)), ThreadID: event.ThreadID(fmt.Sprintf("%s-%d", name, i/10))}
			ids = append(ids, c.write(run, lines...))
		}
	}
	return ids
}

// corpus returns the runs of internal/test/corpus, in the order of their names.
func corpus(t *testing.T) (runs [][]event.Event) {
	named := agentrun.Corpus(t)
	for _, name := range slices.Sorted(maps.Keys(named)) {
		runs = append(runs, named[name])
	}
	return runs
}

// generated returns random runs. Their deltas are also cut inside surrogate pairs.
func generated(n int) (runs [][]event.Event) {
	r := rand.New(rand.NewPCG(1, 2))
	for range n {
		runs = append(runs, agentrun.Recut(r, agentrun.Generate(r)))
	}
	return runs
}

func eventsOf(id event.RunID) string { return "/v1/runs/" + string(id) + "/events" }

// get returns the status and the body of a response.
func get(t *testing.T, n *localnode.Node, path string) string {
	t.Helper()
	resp := must(http.DefaultClient.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL()+path, nil))(t)))(t)
	defer resp.Body.Close()
	return fmt.Sprintf("%d %s", resp.StatusCode, must(io.ReadAll(resp.Body))(t))
}

// responses returns the responses of the routes that read these runs and their threads, by path.
func (c *cluster) responses(ids ...event.RunID) map[string]string {
	c.t.Helper()
	get(c.t, c.Nodes[0], "/v1/runs?consistency=linearizable") // the node may not have applied the last write
	responses := map[string]string{}
	for _, id := range ids {
		run, thread := "/v1/runs/"+string(id), "/v1/threads/"+string(must(c.Client.Run(c.t.Context(), id, client.View{}))(c.t).ThreadID)
		for _, path := range []string{run, eventsOf(id), run + "/transcript", run + "/tools", run + "/state", thread} {
			if responses[path] = get(c.t, c.Nodes[0], path); !strings.HasPrefix(responses[path], "200 ") {
				c.t.Fatalf("%s: %s", path, responses[path])
			}
		}
	}
	return responses
}

// expectResponses checks that every node gives these responses.
func (c *cluster) expectResponses(responses map[string]string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		for path, want := range responses {
			if got := get(c.t, n, path); got != want {
				c.t.Fatalf("%s answers %s with\n%.2000s\nwant\n%.2000s", n.ID, path, got, want)
			}
		}
	}
}
