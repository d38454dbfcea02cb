//go:build e2e

package crash

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/release"
)

// The name of a model's step depends on the prompt. So an upgrade changes only the prompts of later runs.
func TestUpgradeKeepsThePromptsOfOpenRuns(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1)
	node := g.Nodes[0]
	node.Binary = release.Binary(t, event.LevelChanges)
	g.Start()
	beginAfterLongTurn(t, g, "older")
	before := promptsOf(t, g, "older")

	upgrade(g, node)
	await.Equal(t, "the level", uint64(event.LevelCurrent), func() uint64 { return clusterOf(g).Level })
	node.Stop()
	g.Restart(node)
	for path, got := range promptsOf(t, g, "older") {
		if got != before[path] || strings.Contains(got, "Rename Invoice") != strings.Contains(path, wholeHistory) {
			t.Errorf("%s was\n%s\nand is\n%s", path, before[path], got)
		}
	}
	beginAfterLongTurn(t, g, "newer")
	for path, got := range promptsOf(t, g, "newer") {
		if !strings.Contains(got, "Rename Invoice") {
			t.Errorf("%s lacks the request: %s", path, got)
		}
		if !strings.Contains(path, wholeHistory) {
			continue
		}
		if strings.Contains(got, "said nothing") != strings.Contains(path, "/prompt") {
			t.Errorf("%s: want a note for the missing answer only in a prompt: %s", path, got)
		}
		if strings.Contains(got, "[left out: document") != strings.Contains(path, "openai") {
			t.Errorf("%s: want the PDF in all formats but Chat Completions: %s", path, got)
		}
	}
}

const wholeHistory = "maxChars=100000"

// failedTurn has a greeting, files, and a result that no reply follows.
const failedTurn = `{"id":"s","role":"system","content":"Be brief."},{"id":"hi","role":"assistant","content":"Hello"},{"id":"files","role":"user","content":[` +
	`{"type":"document","source":{"type":"url","value":"https://files.example/a.pdf","mimeType":"application/pdf"}},` +
	`{"type":"image","source":{"type":"url","value":"https://files.example/a.png"}},{"type":"image","source":{"type":"url","value":"gs://b/a.png"}},` +
	`{"type":"audio","source":{"type":"data","value":"Zm94","mimeType":"audio/mpeg"}},{"type":"video","source":{"type":"data","value":"Zm94","mimeType":"video/mp4"}}]},` +
	`{"id":"wait","role":"assistant","content":"Wait."},{"id":"a","role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"read","arguments":"{}"}}]},` +
	`{"id":"r","role":"tool","toolCallId":"c","content":"ok"},{"id":"blank","role":"user","content":""},`

// beginAfterLongTurn begins a run that has no message of the user after many calls, as a run after an approval.
func beginAfterLongTurn(t *testing.T, g *group, run event.RunID) {
	messages := failedTurn + `{"id":"u","role":"user","content":"Rename Invoice"}`
	for i := range 10 {
		messages += fmt.Sprintf(`,{"id":"a%d","role":"assistant","toolCalls":[{"id":"c%[1]d","type":"function","function":{"name":"read","arguments":"{}"}}]}`, i)
		messages += fmt.Sprintf(`,{"id":"r%d","role":"tool","toolCallId":"c%[1]d","content":%q}`, i, strings.Repeat("x", 1000))
	}
	appendOne(t, g.Client, run, 0, fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q,"input":{"messages":[%s]}}`, run, messages))
}

// promptsOf returns what present and older packages get as the history of a run, by the path of their request.
func promptsOf(t *testing.T, g *group, run event.RunID) map[string]string {
	prompts := map[string]string{}
	for _, route := range []string{"prompt?maxChars=5000", "envelope?at=1&maxChars=5000", "prompt?" + wholeHistory, "envelope?at=1&" + wholeHistory} {
		for _, format := range []string{"openai", "responses", "anthropic", "gemini"} {
			path := fmt.Sprintf("/v1/threads/%s/%s&head=%[1]s&format=%[3]s&consistency=linearizable", run, route, format)
			prompts[path] = messagesAt(t, g, path)
		}
	}
	return prompts
}

// messagesAt returns the fields of a response that reach a model.
func messagesAt(t *testing.T, g *group, path string) string {
	answer, err := http.Get(g.Servers() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", path, body, err)
	}
	return gjson.GetBytes(body, "[system,messages,nextSummary]").Raw
}

func TestUpgradeKeepsTheSummariesOfOpenRuns(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1)
	node := g.Nodes[0]
	node.Binary = release.Binary(t, event.LevelLifetimes)
	g.Start()
	await.Equal(t, "the old level", uint64(event.LevelLifetimes), func() uint64 { return clusterOf(g).Level })
	begin := func(run event.RunID) {
		appendOne(t, g.Client, run, 0, fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q,"input":{"messages":[%s`+
			`{"id":"pdf","role":"user","content":[{"type":"document","source":{"type":"data","mimeType":"application/pdf","value":%q}}]},`+
			`{"id":"t","role":"reasoning","content":"Hm."},{"id":"bill","role":"assistant","content":"A bill."},{"id":"u","role":"user","content":"When?"}]}}`,
			run, failedTurn, strings.Repeat("A", 40_000)))
		appendOne(t, g.Client, run, 1, `{"type":"ACTIVITY_SNAPSHOT","messageId":"gist","activityType":"runlog.summary","content":{"text":"Files.","before":"pdf"}}`)
	}
	paths := []string{"/v1/runs/RUN/transcript?scope=branch", "/v1/runs/RUN/transcript?scope=branch&aboveChars=20000"}
	for _, format := range []string{"openai", "responses", "anthropic", "gemini"} {
		paths = append(paths, "/v1/threads/RUN/prompt?head=RUN&maxChars=20000&format="+format)
	}
	read := func(path, run string) string {
		return messagesAt(t, g, strings.ReplaceAll(path, "RUN", run)+"&summarized=true&at=2&consistency=linearizable")
	}
	begin("older")
	before := map[string]string{}
	for _, path := range paths {
		before[path] = read(path, "older")
	}

	upgrade(g, node)
	await.Equal(t, "the level", uint64(event.LevelCurrent), func() uint64 { return clusterOf(g).Level })
	node.Stop()
	g.Restart(node)
	begin("newer")
	for _, path := range paths {
		if older, newer := read(path, "older"), read(path, "newer"); older != before[path] || newer == older {
			t.Errorf("%s was\n%.500s\nand is\n%.500s\nand for a new run\n%.500s", path, before[path], older, newer)
		}
	}
}
