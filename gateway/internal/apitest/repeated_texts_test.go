package apitest

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/pricelist"
	"github.com/runlog/runlog/internal/test/tier"
)

// Any writer can store long texts and many names. No response may multiply them, or collect them without a limit.

// listOf returns n values for a JSON array. format gets the number of each, from first on.
func listOf(first, n int, format string) string {
	values := make([]string, n)
	for i := range values {
		values[i] = fmt.Sprintf(format, first+i)
	}
	return strings.Join(values, ",")
}

// wholeRun stores a run in a thread of the same name. Each of events is appended alone.
func (h *harness) wholeRun(id string, events ...string) {
	h.t.Helper()
	h.must(200, "POST", "/v1/runs/"+id+"/events", `{"type":"RUN_STARTED","threadId":"`+id+`"}`)
	for _, e := range events {
		h.must(200, "POST", "/v1/runs/"+id+"/events", e)
	}
}

func (h *harness) getAtMost(bytes int, path string) httpResponse {
	h.t.Helper()
	r := h.must(200, "GET", path, "")
	if len(r.body) > bytes {
		h.t.Fatalf("%.80s has %d bytes, want at most %d", path, len(r.body), bytes)
	}
	return r
}

// unhurriedNode is a [pricedNode] whose statistics have one page on any machine.
func unhurriedNode(t *testing.T) *testNode {
	return newNode(t, event.LevelCurrent, func(c *fsm.Config) {
		c.Prices, c.ScanTime = pricelist.OfInput(t, map[string]float64{"priced": 0.001}), time.Hour
	})
}

func TestStatisticsShortenNames(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 100_000)
	table := pricelist.OfInput(t, map[string]float64{"p/" + long + "0": 1, long + "1": 2})
	h := serve(t, newNode(t, event.LevelCurrent, func(c *fsm.Config) { c.Prices = table }))
	for i := range 3 {
		h.wholeRun(fmt.Sprint("r", i), fmt.Sprintf(`{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"%s%d"}`, long[:1000], i),
			fmt.Sprintf(`{"type":"RUN_FINISHED","usage":[{"provider":"p","model":"%s%d","inputTokens":1,"outputTokens":0}]}`, long, i))
	}
	h.has(h.getAtMost(20_000, "/v1/stats?since=0&by=tenant&interval=day"),
		"usage.#", "3", "tools.#", "3", "cost.usd", "3", "cost.unpricedModels.#", "1", "groups.0.inputTokens", "3")
	h.has(h.getAtMost(2000, "/v1/runs/r2/usage"), "cost.own.unpricedModels.#", "1")
	for _, tool := range []string{long[:1000] + "1", event.ShortName(long[:1000] + "1")} {
		h.has(h.get("/v1/stats?since=0&tool="+url.QueryEscape(tool)), "runs.completed", "1")
		h.has(h.get("/v1/search?q=xxx&tool="+url.QueryEscape(tool)), "hits.#.runId", `["r1"]`)
	}
}

func TestStatisticsSumUpTheRest(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	const perRun, runs = 500, event.MaxStatsRows/500 + 2
	h := serve(t, unhurriedNode(t))
	// The oldest run is counted last, so its model has no row.
	h.wholeRun("oldest", `{"type":"RUN_FINISHED","usage":[{"model":"priced","inputTokens":2000}]}`)
	for i := range runs {
		h.wholeRun(fmt.Sprint("r", i), "["+listOf(i*perRun, perRun, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c%[1]d","toolCallName":"t%[1]d"}`)+"]",
			`{"type":"RUN_FINISHED","usage":[`+listOf(i*perRun, perRun, `{"model":"m%d","inputTokens":1}`)+`]}`)
	}
	rows, last := fmt.Sprint(event.MaxStatsRows+1), fmt.Sprint(event.MaxStatsRows)
	h.has(h.get("/v1/stats?since=0&by=tenant"), "complete", "true",
		"tools.#", rows, "tools."+last+".rest", "true", "tools."+last+".calls", "1000",
		"usage.#", rows, "usage."+last+".rest", "true", "usage."+last+".inputTokens", "3000", "usage."+last+".cost.usd", "2",
		"cost.usd", "2", "cost.complete", "false", "cost.unpricedModels.#", fmt.Sprint(event.MaxListedModels),
		"groups.0.cost.usd", "2", "groups.0.toolCalls", fmt.Sprint(runs*perRun), "groups.0.inputTokens", fmt.Sprint(runs*perRun+2000))
}

func TestGroupsNameOnlySomeUnpricedModels(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := serve(t, unhurriedNode(t))
	const tenants = 40
	name := strings.Repeat("x", 240)
	for i := range tenants {
		h.wholeRun(fmt.Sprint(i, ":r"), `{"type":"RUN_FINISHED","usage":[`+listOf(0, 1000, `{"provider":"`+name+`","model":"`+name+`%d","inputTokens":1}`)+`]}`)
	}
	h.has(h.getAtMost(11<<20, "/v1/stats?since=0&by=tenant"), "groups.#(cost.complete==true)#", "[]", "cost.unpricedModels.#", "1000")
}

func TestPageOfASearchEndsAfterLargeHits(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	const runs = 8
	for i := range runs {
		message := fmt.Sprintf(`{"id":"%d%s","role":"user","content":"needle"}`, i, strings.Repeat("x", 1<<20))
		h.wholeRun(fmt.Sprint("r", i), `{"type":"MESSAGES_SNAPSHOT","messages":[`+message+`]}`, finished())
	}
	hits := 0
	for cursor, more := "", true; more; more = cursor != "" {
		page := decodeResponse[event.SearchPage](t, h.getAtMost(4<<20, "/v1/search?q=needle&cursor="+cursor))
		hits, cursor = hits+len(page.Hits), page.Cursor
	}
	if hits != runs {
		t.Errorf("the pages have %d hits, want %d", hits, runs)
	}
}

func TestInterruptsRepeatOneCallOnlySoOften(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	h.wholeRun("t", `{"type":"TOOL_CALL_CHUNK","toolCallId":"large","toolCallName":"pay","delta":"`+strings.Repeat("x", 1<<20)+`"}`,
		`{"type":"TOOL_CALL_CHUNK","toolCallId":"small","toolCallName":"pay","delta":"{}"}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[`+listOf(0, 99, `{"id":"i%d","reason":"tool_call","toolCallId":"large"}`)+
			`,{"id":"i99","reason":"tool_call","toolCallId":"small"}]}}`)
	h.has(h.getAtMost(6<<20, "/v1/interrupts"), "interrupts.#", "4")

	decisions := listOf(0, 100, `{"interruptId":"i%d","status":"resolved","payload":true}`)
	h.must(200, "POST", "/v1/runs/resumes/events", `{"type":"RUN_STARTED","threadId":"t","input":{"messages":[],"resume":[`+decisions+`]}}`)
	h.has(h.getAtMost(20<<20, "/v1/threads/t"), "interrupts.#", "100", "interrupts.99.toolCall.name", `"pay"`)
}

// The node's state does not read more interrupts than the page shows.
func TestPageOfInterruptsIsReadOnlyToItsSize(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	const runs = 9
	for i := range runs {
		h.wholeRun(fmt.Sprint("r", i), `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"input_required","message":"`+
			strings.Repeat("x", 1<<20)+`"}]}}`)
	}
	read, _, err := h.node.Interrupts(t.Context(), event.InterruptQuery{}, func(event.ThreadID) bool { return true })
	if err != nil || len(read) != 4+1 {
		t.Errorf("it has read %d interrupts, %v", len(read), err)
	}
	listed := 0
	for cursor, more := "", true; more; more = cursor != "" {
		page := decodeResponse[event.InterruptPage](t, h.getAtMost(5<<20, "/v1/interrupts?cursor="+cursor))
		listed, cursor = listed+len(page.Interrupts), page.NextCursor
	}
	if listed != runs {
		t.Errorf("the pages have %d interrupts, want %d", listed, runs)
	}
}
