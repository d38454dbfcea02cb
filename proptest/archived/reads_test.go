//go:build e2e

package archived

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/docs"
)

var (
	sse    = []string{"Accept", "text/event-stream"}
	ndjson = []string{"Accept", "application/x-ndjson"}
)

// readsOfRun returns all kinds of reads of a run's events. at is an offset. Every response ends by itself if the run
// has ended.
func readsOfRun(run string, at int) []request {
	p, stream := "/v1/runs/"+run, "/v1/stream/runs/"+run
	offset := fmt.Sprint(at)
	reads := []request{
		get(p), get(p + "?at=" + offset),
		get(p + "/events"), get(p + "/events?limit=2&from=" + offset),
		get(p+"/events?live=false", ndjson...), get(p+"/events?live=false&envelope=true&from="+offset, ndjson...),
		get(p+"/events?live=false", sse...), get(p+"/events?live=false&from="+offset, sse...),
		get(p+"/events?live=false&join=snapshot", sse...), get(p+"/events?live=false&join=snapshot&scope=run", sse...),
		get(p + "/records"), get(p + "/steps"), get(p + "/markdown"), get(p + "/first-input"), get(p + "/tool-errors"),
		get(p + "/private-list?name=chat"),
		get(stream), get(fmt.Sprintf("%s?offset=%020d", stream, at)), get("/streams/runs/" + run),
		get(p + "/transcript?scope=thread"), get(p + "/transcript?scope=branch"), get(p + "/transcript?messages=1"),
		get(p + "/transcript?scope=branch&summarized=true&aboveChars=100"), get(p + "/transcript?scope=branch&summarized=true"),
	}
	for _, projection := range []string{"/transcript", "/tools", "/state", "/outline"} {
		reads = append(reads, get(p+projection), get(p+projection+"?at="+offset))
	}
	return reads
}

// readsOfEndedRun returns the requests that need the events of an ended run, and would wait or write if it were open.
func readsOfEndedRun(run, thread string) []request {
	p, stream := "/v1/runs/"+run, "/v1/stream/runs/"+run
	return []request{
		get(p+"/events", sse...), get(p+"/events", ndjson...),
		get(stream + "?offset=-1&live=sse"), get(stream + "?offset=-1&live=long-poll"),
		{"POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q}`, run, thread), nil},
		{"POST", p + "/replay", "[" + started(run, thread) + "]", nil},
	}
}

// readsOfThread returns all kinds of reads of a thread's events. head is a run.
func readsOfThread(thread, head string) []request {
	p := "/v1/threads/" + thread
	return []request{
		get(p), get(p + "?limit=1&messages=false"), get(p + "?head=" + head),
		get(p + "/transcript"), get(p + "/transcript?head=" + head), get(p + "/envelope"), get(p + "/envelope?format=text"),
		get(p + "/prompt?model=m&head=" + head), get(p + "/prompt?summarized=true&head=" + head),
		get(p+"/events?live=false", sse...), get(p + "/records"), get(p + "/markdown"),
		get(p + "/attachments?digests=" + strings.Repeat("a", 32)),
	}
}

// connect reads a thread as an AG-UI client does. The response ends by itself if no run is open.
func connect(thread string) request {
	return request{"POST", "/v1/threads/" + thread + "/connect", `{"runId":"new"}`, sse}
}

// lists returns the reads that never need events.
func lists(run, thread string) []request {
	return []request{
		get("/v1/runs?limit=1000"), get("/v1/runs?limit=1000&status=completed"), get("/v1/runs?limit=1000&threadId=" + thread),
		get("/v1/threads?limit=1000"), get("/v1/streams"), get("/v1/changes?live=false&from=0", ndjson...),
		{"HEAD", "/v1/stream/runs/" + run, "", nil}, get("/v1/runs/" + run + "/usage"), get("/v1/runs/" + run + "/kept-failures"),
	}
}

// checkOfRetry needs the events of a run only if that has failed.
func checkOfRetry(run string) request { return get("/v1/runs/" + run + "/retry") }

// A new route that reads runs must be added to the lists above.
func TestReadsCoverEveryRoute(t *testing.T) {
	var api struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal(docs.OpenAPI, &api); err != nil {
		t.Fatal(err)
	}
	reads := slices.Concat(readsOfRun("r", 0), readsOfThread("t", "r"), lists("r", "t"), []request{checkOfRetry("r")})
	found := 0
	for path, methods := range api.Paths {
		if methods["get"] == nil || !regexp.MustCompile(`^(/v1/(runs|threads|stream|changes)|/streams)`).MatchString(path) {
			continue
		}
		found++
		pattern := strings.ReplaceAll(path, "{name}", ".+")
		route := regexp.MustCompile("^" + regexp.MustCompile(`\{\w+\}`).ReplaceAllString(pattern, "[^/?]+") + `(\?|$)`)
		if !slices.ContainsFunc(reads, func(r request) bool { return route.MatchString(r.path) }) {
			t.Errorf("no test reads %s", path)
		}
	}
	if found < 15 {
		t.Errorf("only %d routes found", found)
	}
}
