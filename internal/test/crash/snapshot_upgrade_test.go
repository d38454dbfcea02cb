//go:build e2e

package crash

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/release"
)

// writeSnapshotTurn writes a run without an input. Only its snapshot has the user's message, and the failed result of its call.
func writeSnapshotTurn(t *testing.T, n *localnode.Node, thread string) {
	answers(t, n, 200, "POST", "/v1/runs/"+thread+"-turn/events", fmt.Sprintf(`[{"type":"RUN_STARTED","threadId":%q},
		{"type":"TEXT_MESSAGE_CHUNK","messageId":"a","delta":"Reply"},
		{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"f","parentMessageId":"a","delta":"{}"},
		{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"u","role":"user","content":"Request"},
			{"id":"a","role":"assistant","content":"Reply","toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":"{}"}}]},
			{"id":"t","role":"tool","toolCallId":"c","content":"Result","error":"broken"}]},
		{"type":"RUN_FINISHED"}]`, thread))
}

func hasRequestFirst(messages string) bool {
	request := strings.Index(messages, "Request")
	return request >= 0 && request < strings.Index(messages, "Reply")
}

func TestUpgradeKeepsTheOrderForTheHostsOfOpenRuns(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1)
	node := g.Nodes[0]
	node.Binary = release.Binary(t, event.LevelIdleRuns)
	g.Start()
	await.Equal(t, "the old level", uint64(event.LevelIdleRuns), func() uint64 { return clusterOf(g).Level })
	begin := func(run event.RunID) {
		writeSnapshotTurn(t, node, string(run))
		answers(t, node, 201, "POST", "/v1/runs", fmt.Sprintf(
			`{"runId":%q,"threadId":%[1]q,"agent":%[1]q,"input":{"messages":[{"id":"next","role":"user","content":"More"}]}}`, run))
	}
	readByHosts := func(run event.RunID) map[string]string {
		reads := promptsOf(t, g, run)
		path := fmt.Sprintf("/v1/runs/%s/transcript?scope=branch&at=1", run)
		reads[path] = messagesAt(t, g, path)
		return reads
	}
	claim := func(run event.RunID) string {
		claimed := answers(t, node, 200, "POST", "/v1/claims", fmt.Sprintf(`{"holder":"h","leaseMs":60000,"waitMs":30000,"agent":%q}`, run))
		return gjson.Get(claimed, "runs.0.messages.#.id").Raw
	}
	begin("older")
	before := readByHosts("older")

	upgrade(g, node)
	await.Equal(t, "the level", uint64(event.LevelCurrent), func() uint64 { return clusterOf(g).Level })
	node.Stop()
	g.Restart(node)
	begin("newer")
	for path, got := range readByHosts("older") {
		if got != before[path] || hasRequestFirst(got) {
			t.Errorf("%s was\n%s\nand is\n%s", path, before[path], got)
		}
	}
	for path, got := range readByHosts("newer") {
		if !hasRequestFirst(got) {
			t.Errorf("%s has another order than the snapshot: %s", path, got)
		}
	}
	for run, want := range map[event.RunID]string{"older": `["a","t","u","next"]`, "newer": `["u","a","t","next"]`} {
		if got := claim(run); got != want {
			t.Errorf("the claim of %s has %s, want %s", run, got, want)
		}
	}
	for _, path := range []string{"/v1/runs/older/transcript?scope=branch", "/v1/threads/older/transcript", "/v1/threads/older/prompt?head=older-turn&at=5"} {
		if got := messagesAt(t, g, path); !hasRequestFirst(got) {
			t.Errorf("%s is for no host, and has the old order: %s", path, got)
		}
	}
}

func TestUpgradeCorrectsArchivedRuns(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	g := prepareGroup(t, t.TempDir(), 1, "--archive", bucket, "--archive-pack-every", "100ms")
	node := g.Nodes[0]
	node.Binary = release.Binary(t, event.LevelIdleRuns)
	g.Start()
	await.Equal(t, "the old level", uint64(event.LevelIdleRuns), func() uint64 { return clusterOf(g).Level })
	writeSnapshotTurn(t, node, "old")
	answers(t, node, 200, "PUT", "/v1/cluster/archive", `{"enabled":true,"keepLocalMs":0}`)
	results := func() string {
		field := func(path, name string) string {
			return gjson.Get(answers(t, node, 200, "GET", path, ""), name).String()
		}
		return strings.Join([]string{
			field("/v1/runs/old-turn/transcript", "messages.0.id"), firstValue(bucket, "messages"),
			field("/v1/runs/old-turn/tools", "toolCalls.0.status"), firstValue(bucket, "tool_calls"),
			field("/v1/runs?summary=true", "runs.0.summary.failedToolCalls"), field("/v1/threads?summary=true", "threads.0.summary.failedToolCalls"),
		}, " ")
	}
	await.Equal(t, "the results of the old version", "a a pending pending 0 0", results)
	await.Until(t, "the node has dropped its copy", func() bool {
		return !strings.Contains(answers(t, node, 200, "GET", "/metrics", ""), "runlog_dropped_packs_total 0\n")
	})
	var etags []string
	for _, view := range []string{"transcript", "tools"} {
		response, err := http.Head(node.URL() + "/v1/runs/old-turn/" + view)
		if err != nil || response.Header.Get("ETag") == "" {
			t.Fatalf("%s has no ETag: %v", view, err)
		}
		etags = append(etags, response.Header.Get("ETag"))
	}

	upgrade(g, node)
	await.Equal(t, "the results", "u u completed completed 1 1", results)
	for _, view := range []string{"transcript", "tools"} {
		if status, _ := send(t, node, "GET", "/v1/runs/old-turn/"+view, "", "If-None-Match", strings.Join(etags, ",")); status != http.StatusOK {
			t.Errorf("an old ETag of the %s gets %d", view, status)
		}
	}
}

func TestUpgradeCorrectsArchivedThreads(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1, "--archive", t.TempDir(), "--archive-pack-every", "100ms")
	node := g.Nodes[0]
	node.Binary = release.Binary(t, event.LevelSnapshotOrder)
	g.Start()
	await.Equal(t, "the old level", uint64(event.LevelSnapshotOrder), func() uint64 { return clusterOf(g).Level })
	const call = `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"refund","delta":"{}"}`
	answers(t, node, 200, "POST", "/v1/runs/asks/events", `[{"type":"RUN_STARTED","threadId":"t"},`+call+`,{"type":"RUN_FINISHED"}]`)
	answers(t, node, 200, "POST", "/v1/runs/again/events", `[{"type":"RUN_STARTED","threadId":"t"},`+call+`,{"type":"RUN_FINISHED"}]`)
	answers(t, node, 200, "POST", "/v1/runs/pays/events", `[{"type":"RUN_STARTED","threadId":"t","input":{"messages":[
		{"id":"c","role":"tool","toolCallId":"c","content":"receipt"}]}},{"type":"RUN_FINISHED"}]`)
	answers(t, node, 200, "PUT", "/v1/cluster/archive", `{"enabled":true,"keepLocalMs":0}`)
	results := func() string {
		field := func(path, name string) string {
			return gjson.Get(answers(t, node, 200, "GET", path, ""), name).String()
		}
		return strings.Join([]string{
			field("/v1/stats?threadId=t", "tools.0.calls"), field("/v1/threads?summary=true", "threads.0.summary.toolCalls"),
			field("/v1/threads/t/transcript", "messages.#.role"), field("/v1/search?q=receipt&tool=refund", "hits.#.runId"),
		}, " ")
	}
	await.Equal(t, "the results of the old version", `2 2 ["assistant"] []`, results)
	await.Until(t, "the node has dropped its copy", func() bool {
		return !strings.Contains(answers(t, node, 200, "GET", "/metrics", ""), "runlog_dropped_packs_total 0\n")
	})
	upgrade(g, node)
	await.Equal(t, "the results", `1 1 ["assistant","tool"] ["pays"]`, results)
}

// firstValue returns the id of the first message or the status of the first call in a table, or "" if that cannot be read yet.
func firstValue(bucket, table string) string {
	type row struct {
		MessageID string `parquet:"message_id,optional"`
		Status    string `parquet:"status,optional"`
	}
	files, _ := filepath.Glob(filepath.Join(bucket, "*", "tables", table, "*", "*.parquet")) // the pattern is valid
	if len(files) != 1 {
		return ""
	}
	rows, err := parquet.ReadFile[row](files[0])
	if err != nil || len(rows) == 0 {
		return ""
	}
	return rows[0].MessageID + rows[0].Status
}
