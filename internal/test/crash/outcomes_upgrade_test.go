//go:build e2e

package crash

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/release"
)

// writeDisplacedCall writes a refund that is cut off, and a transfer that takes its id and waits for an approval. It then
// creates the run that has the thread's id.
func writeDisplacedCall(t *testing.T, n *localnode.Node, thread event.RunID) {
	turn := func(run, tool, end string) {
		answers(t, n, 200, "POST", fmt.Sprintf("/v1/runs/%s-%s/events", thread, run), fmt.Sprintf(`[
			{"type":"RUN_STARTED","threadId":%q,"input":{"messages":[{"id":%q,"role":"user","content":"Do it"}]}},
			{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":%q,"delta":"{}"},%s]`, thread, run, tool, end))
	}
	turn("first", "refund", `{"type":"RUN_ERROR","message":"m"}`)
	turn("second", "transfer", `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"approval","toolCallId":"c"}]}}`)
	answers(t, n, 201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%[1]q,"input":{"messages":[{"id":"next","role":"user","content":"Well?"}]}}`, thread))
}

func TestUpgradeKeepsTheCallsForTheHostsOfOlderRuns(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1, "--archive", t.TempDir(), "--archive-pack-every", "100ms")
	node := g.Nodes[0]
	node.Binary = release.Binary(t, event.LevelCallAgent)
	g.Start()
	await.Equal(t, "the old level", uint64(event.LevelCallAgent), func() uint64 { return clusterOf(g).Level })
	field := func(path, name string) string {
		return gjson.Get(answers(t, node, 200, "GET", path, ""), name).String()
	}
	readByHosts := func(thread, head event.RunID) map[string]string {
		return map[string]string{
			"prompt":    messagesAt(t, g, fmt.Sprintf("/v1/threads/%s/prompt?head=%s", thread, head)),
			"envelope":  messagesAt(t, g, fmt.Sprintf("/v1/threads/%s/envelope?at=1&format=openai&head=%s", thread, head)),
			"history":   messagesAt(t, g, fmt.Sprintf("/v1/runs/%s/transcript?scope=branch&at=1", head)),
			"interrupt": field(fmt.Sprintf("/v1/threads/%s?messages=false", thread), "interrupts.0.interrupt.toolCallId"),
		}
	}
	writeDisplacedCall(t, node, "older")
	before := readByHosts("older", "older")
	answers(t, node, 200, "PUT", "/v1/cluster/archive", `{"enabled":true,"keepLocalMs":0}`)
	await.Until(t, "the node has dropped its copy", func() bool {
		return !strings.Contains(answers(t, node, 200, "GET", "/metrics", ""), "runlog_dropped_packs_total 0\n")
	})

	upgrade(g, node)
	await.Equal(t, "the level", uint64(event.LevelCurrent), func() uint64 { return clusterOf(g).Level })
	node.Stop()
	g.Restart(node)
	if after := readByHosts("older", "older"); !maps.Equal(after, before) {
		t.Errorf("the hosts got\n%v\nand get\n%v", before, after)
	}
	answers(t, node, 200, "POST", "/v1/runs/older/events", `{"type":"RUN_ERROR","message":"m"}`)
	retry := event.RunID(gjson.Get(answers(t, node, 201, "POST", "/v1/runs/older/retry", "{}"), "runId").Str)
	for _, head := range []event.RunID{"older", retry} {
		if after := readByHosts("older", head); !maps.Equal(after, before) {
			t.Errorf("the hosts got\n%v\nand those of the retry get, with the head %s,\n%v", before, head, after)
		}
	}
	await.Equal(t, "what readers get of the archived runs", `["interrupted","waiting"] ["refund","transfer"] ["older-first"]`, func() string {
		return strings.Join([]string{
			field("/v1/runs/older/tools?scope=thread", "toolCalls.#.outcome"), field("/v1/stats?threadId=older", "tools.#.name"),
			field("/v1/search?q=it&tool=refund", "hits.#.runId"),
		}, " ")
	})

	writeDisplacedCall(t, node, "newer")
	newer := readByHosts("newer", "newer")
	for _, name := range []string{"prompt", "envelope"} {
		if strings.Count(newer[name], "may have taken effect") != 1 || strings.Count(newer[name], "waits for a person's decision") != 1 {
			t.Errorf("the %s of a new run is %s", name, newer[name])
		}
	}
	if newer["interrupt"] != "c--r2" || !strings.Contains(newer["history"], `"c--r2"`) {
		t.Errorf("the hosts of a new run get %v", newer)
	}
}
