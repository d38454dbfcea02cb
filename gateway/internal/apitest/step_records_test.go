package apitest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/internal/test/tier"
)

const hiddenRecord = `{"type":"RAW","source":"runlog.record","event":null}`

func stepRecord(name, value string) string {
	return fmt.Sprintf(`{"type":"RAW","source":"runlog.record","event":{"step":%q,"value":%s}}`, name, value)
}

// recordPage is a response of the routes for step records.
type recordPage struct {
	Records []struct {
		RunID         string
		Offset, Epoch int
		Event         json.RawMessage
	}
	Next, Tail int
	Cursor     string
}

func decodeResponse[T any](t testing.TB, r httpResponse) (v T) {
	t.Helper()
	if err := json.Unmarshal(r.body, &v); err != nil {
		t.Fatalf("%s: %v", r, err)
	}
	return v
}

// secretRecords are step records in all the spellings that JSON allows.
var secretRecords = []string{
	stepRecord("model#1", `"SECRET"`),
	`{"event":"SECRET","source":"runlog.record","type":"RAW"}`,
	"{ \"type\" : \"RAW\",\t\"source\" : \"runlog.record\" , \"event\" : \"SECRET\" }",
	`{"\u0074ype":"R\u0041W","sourc\u0065":"runlog\u002Erecord","event":"SECRET"}`,
	`{"type":"CUSTOM","type":"RAW","source":"other","source":"runlog.r\u0065cord","event":"SECRET","event":1}`,
	`{"type":"RAW","source":"runlog.record","source":"other","event":"SECRET"}`,
	`{"type":"RAW","source":"runlog.record","event":1,"rawEvent":"SECRET","metadata":{"a":"SECRET"}}`,
	stepRecord("large#1", `"SECRET`+strings.Repeat("x", 300<<10)+`"`),
}

// writeSecrets stores secretRecords in the runs of thread t, in every way that events can be written. It returns the runs.
func writeSecrets(h *harness, as []string) []string {
	asJSON := append([]string{"Content-Type", "application/json"}, as...)
	events := slices.Concat([]string{`{"type":"RUN_STARTED","threadId":"t"}`}, secretRecords, []string{finished()})
	array := "[" + strings.Join(events, ",") + "]"
	var wrapped []string
	for i, e := range events {
		wrapped = append(wrapped, fmt.Sprintf(`{"v":1,"seq":%d,"chunk":%s}`, i+1, e))
	}
	h.must(200, "POST", "/v1/runs/posted/events", array, as...)
	h.must(200, "POST", "/v1/runs/replayed/replay", strings.Join(events, "\n"), as...)
	h.must(200, "POST", "/v1/append", `{"id":"1","runId":"piped","events":`+array+"}\n", append([]string{"Content-Type", "application/x-ndjson"}, as...)...)
	h.must(201, "PUT", "/v1/stream/runs/bare", array, asJSON...)
	h.must(201, "PUT", "/v1/stream/runs/wrapped", "["+strings.Join(wrapped, ",")+"]", asJSON...)
	h.must(201, "PUT", "/v1/stream/runs/mixed", "["+wrapped[0]+"]", asJSON...)
	h.must(200, "POST", "/v1/runs/mixed/events", strings.Join(events[1:], "\n"), as...) // the node wraps them
	return []string{"posted", "replayed", "piped", "bare", "wrapped", "mixed"}
}

// A caller that may do everything with runs except write them gets no content of a step record, from any route of the
// OpenAPI document. So this test also covers routes that are added later.
func TestNoRouteShowsStepRecords(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	asRoot := []string{"Authorization", "Bearer " + root.Text()}
	asReader := []string{"Authorization", "Bearer " + ticketOf(t, root, `[{"may":["read","create"],"prefix":""},{"may":["observe"]}]`)}
	runs := writeSecrets(h, asRoot)
	var streams []string
	for _, run := range runs {
		if page := decodeResponse[recordPage](t, h.must(200, "GET", "/v1/runs/"+run+"/records", "", asRoot...)); len(page.Records) != len(secretRecords) {
			t.Fatalf("run %s has %d step records", run, len(page.Records))
		}
		fork := func(name, source string, headers ...string) {
			h.must(201, "PUT", "/v1/stream/"+name, "", slices.Concat(asReader, headers, []string{"Stream-Forked-From", "/v1/stream/" + source})...)
			streams = append(streams, name)
		}
		streams = append(streams, "runs/"+run)
		first := h.must(200, "GET", "/v1/stream/runs/"+run+"?offset=-1", "", asReader...)
		if n := strings.Count(string(first.body), hiddenRecord); n != len(secretRecords) {
			t.Errorf("the stream of run %s has %d hidden records: %.2000s", run, n, first)
		}
		zero := strings.Map(func(r rune) rune {
			if r >= '1' && r <= '9' {
				return '0'
			}
			return r
		}, first.header.Get("Stream-Next-Offset"))
		fork("fork-"+run, "runs/"+run)
		fork("fork-of-fork-"+run, "fork-"+run)
		fork("part-"+run, "fork-"+run, "Stream-Fork-Offset", zero, "Stream-Fork-Sub-Offset", "3")
	}

	queries := []string{"", "envelope=true", "join=snapshot", "scope=branch", "from=1&at=3", "offset=-1&live=sse"}
	shown := map[string]bool{} // routes that responded with a hidden record
	for path, item := range loadOpenAPI(t).Paths.Map() {
		values := []string{"x"}
		if strings.Contains(path, "{runId}") {
			values = runs
		} else if strings.Contains(path, "stream") {
			values = streams
		}
		for method := range item.Operations() {
			for _, value := range values {
				url := strings.NewReplacer("{runId}", value, "{name}", value, "{threadId}", "t", "{id}", "x", "{path}", "x", "{page}", "x").Replace(path)
				for i, query := range queries {
					if i > 0 && method != "GET" {
						break
					}
					if strings.Contains(query, "live=") && !strings.HasPrefix(value, "runs/") {
						continue // a fork stays open, so its tail would not end
					}
					if !strings.Contains(query, "live=") && !strings.Contains(path, "stream") {
						query += "&live=false"
					}
					for _, accept := range []string{"application/json", "application/x-ndjson", "text/event-stream"} {
						r := h.do(method, url+"?"+query, "", append([]string{"Accept", accept}, asReader...)...)
						if response := fmt.Sprint(r.header, r); strings.Contains(response, "SECRET") {
							t.Fatalf("%s %s?%s as %s: %.1000s", method, url, query, accept, response)
						}
						if strings.Contains(string(r.body), hiddenRecord) {
							shown[path] = true
						}
					}
				}
			}
		}
	}
	for _, path := range []string{"/v1/runs/{runId}/events", "/v1/threads/{threadId}/events", "/v1/stream/{name}", "/streams/{name}"} {
		if !shown[path] {
			t.Errorf("%s showed no hidden record", path)
		}
	}
	h.problem(403, "forbidden", "GET", "/v1/runs/posted/records", "", asReader...)
	h.problem(403, "forbidden", "GET", "/v1/threads/t/records", "", asReader...)

	// A fork keeps the events of a deleted run.
	h.must(204, "DELETE", "/v1/runs/wrapped", "", asRoot...)
	if r := h.must(200, "GET", "/v1/stream/fork-wrapped", "", asReader...); !strings.Contains(string(r.body), `{"v":1,"seq":2,"chunk":`+hiddenRecord+"}") || strings.Contains(string(r.body), "SECRET") {
		t.Errorf("the fork of a deleted run: %.1000s", r)
	}
}

func TestLiveTailsHideStepRecords(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	h := start(t)
	h.run("r")
	var tails []*stream
	for _, path := range []string{"/v1/runs/r/events?from=1", "/v1/runs/r/events?from=1", "/v1/threads/r/events?after=0.1"} {
		tails = append(tails, h.sse(path))
	}
	for _, record := range secretRecords {
		h.append("r", record)
		for i, s := range tails {
			if got := s.event().data; got != hiddenRecord {
				t.Errorf("tail %d got %.200s", i, got)
			}
		}
	}
}

// Only the events of runs are hidden, and only those that are step records.
func TestOtherMessagesAreNotHidden(t *testing.T) {
	t.Parallel()
	h := start(t)
	others := []string{
		`{"type":"RAW","source":"runlog.records","event":1}`,
		`{"type":"RAW","event":{"source":"runlog.record"}}`,
		`{"type":"CUSTOM","source":"runlog.record","name":"n","value":` + stepRecord("a#1", "1") + `}`,
	}
	h.run("r", others...)
	if got := string(h.get("/v1/runs/r/events?from=1&live=false", "Accept", "application/x-ndjson").body); got != strings.Join(others, "\n")+"\n" {
		t.Errorf("events: %s", got)
	}
	h.must(201, "PUT", "/v1/stream/s", "", "Stream-Forked-From", "/v1/stream/runs/r")
	h.must(204, "POST", "/v1/stream/s", secretRecords[0], "Content-Type", "application/json")
	if r := h.get("/v1/stream/s"); !strings.Contains(string(r.body), secretRecords[0]) {
		t.Errorf("a message of a plain stream: %s", r)
	}
}

func TestReplayFindsItsStepRecords(t *testing.T) {
	t.Parallel()
	h := start(t)
	events := []string{started(), secretRecords[0], `{"type":"STEP_STARTED","stepName":"a"}`, secretRecords[1]}
	h.run("r", events[1:]...)
	if r := h.must(200, "POST", "/v1/runs/r/replay", strings.Join(events, "\n")); r.json(t, "appended") != 0.0 || r.json(t, "matched") != 4.0 {
		t.Errorf("the same events again: %s", r)
	}
	events[2] = `{"type":"STEP_STARTED","stepName":"b"}`
	if r := h.problem(409, "diverged", "POST", "/v1/runs/r/replay", strings.Join(events, "\n")); strings.Contains(string(r.body), "SECRET") {
		t.Errorf("other events: %s", r)
	}
}

func TestStepRecordsOfARun(t *testing.T) {
	t.Parallel()
	h := start(t)
	records := []string{stepRecord("a#1", "12345678901234567890"), stepRecord("b#1", `"\ud83d"`), stepRecord("c#1", "null")}
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h"}`)
	h.must(200, "POST", "/v1/runs/r/events", strings.Join([]string{records[0], custom(1), records[1], records[2], custom(2)}, "\n"), "Run-Epoch", "1")
	for query, want := range map[string]string{
		"": "[1 3 4] 6 6", "limit=2": "[1 3] 4 6", "from=3": "[3 4] 6 6", "after=3&consistency=linearizable": "[4] 6 6", "from=5": "[] 6 6", "from=6": "[] 6 6",
	} {
		page := decodeResponse[recordPage](t, h.must(200, "GET", "/v1/runs/r/records?"+query, ""))
		var offsets []int
		for _, r := range page.Records {
			if offsets = append(offsets, r.Offset); r.Epoch != 1 || !slices.Contains(records, string(r.Event)) {
				t.Errorf("?%s: epoch %d, event %s", query, r.Epoch, r.Event)
			}
		}
		if got := fmt.Sprint(offsets, page.Next, page.Tail); got != want {
			t.Errorf("?%s: offsets, next and tail are %s, want %s", query, got, want)
		}
	}
	h.has(h.must(200, "GET", "/v1/runs/r/records?rows=true", ""), "records.#.0", "[1,3,4]", "records.#.1", "[1,1,1]", "records.0.#", "4",
		"records.#.3.value", `[12345678901234567890,"\ud83d",null]`)
	h.problem(416, "offset_out_of_range", "GET", "/v1/runs/r/records?from=7", "")
	h.problem(404, "run_not_found", "GET", "/v1/runs/none/records", "")
	h.must(400, "GET", "/v1/runs/r/records?limit=0", "")
}

func TestPageWithoutStepRecords(t *testing.T) {
	t.Parallel()
	h := start(t)
	record := stepRecord("a#1", "1")
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h"}`)
	h.must(200, "POST", "/v1/runs/r/events", strings.Join([]string{record, record, custom(1), record, custom(2), record}, "\n"), "Run-Epoch", "1")
	for query, want := range map[string][2]string{
		"": {"[0,3,5]", "7"}, "from=1": {"[3,5]", "7"}, "from=1&limit=2": {"[]", "3"}, "from=6": {"[]", "7"}, "from=7": {"[]", "7"},
	} {
		h.has(h.must(200, "GET", "/v1/runs/r/events?records=false&"+query, ""), "events.#.offset", want[0], "next", want[1], "tail", "7")
	}
	h.has(h.must(200, "GET", "/v1/runs/r/events?records=true", ""), "events.#", "7", "next", "")
	h.must(400, "GET", "/v1/runs/r/events?records=false", "", "Accept", "text/event-stream")
}

func TestStepRecordsOfAThread(t *testing.T) {
	t.Parallel()
	h := start(t)
	begin := `{"type":"RUN_STARTED","threadId":"t"}`
	h.append("a", begin, stepRecord("a#1", "1"), stepRecord("a#2", "1"), finished())
	h.append("deleted", begin, stepRecord("x#1", "1"), finished())
	h.append("open", begin, stepRecord("b#1", "1"))
	h.append("empty", begin, finished())
	h.append("c", begin, stepRecord("c#1", "1"))
	h.must(204, "DELETE", "/v1/runs/deleted", "")
	for limit := 1; limit <= 5; limit++ {
		var got []string
		for cursor, more := "", true; more; more = cursor != "" {
			page := decodeResponse[recordPage](t, h.must(200, "GET", fmt.Sprintf("/v1/threads/t/records?limit=%d&cursor=%s", limit, cursor), ""))
			if len(page.Records) > limit {
				t.Errorf("limit %d: %d records", limit, len(page.Records))
			}
			for _, r := range page.Records {
				got = append(got, fmt.Sprint(r.RunID, ":", r.Offset))
			}
			cursor = page.Cursor
		}
		if want := []string{"a:1", "a:2", "open:1", "c:1"}; !slices.Equal(got, want) {
			t.Errorf("limit %d: %v, want %v", limit, got, want)
		}
	}
	if r := h.must(200, "GET", "/v1/threads/none/records", ""); string(r.body) != `{"records":[]}` {
		t.Errorf("an unknown thread: %s", r)
	}
	h.must(400, "GET", "/v1/threads/t/records?cursor=x", "")

	h.append("before", `{"type":"RUN_STARTED","threadId":"other"}`, finished())
	h.append("foreign", `{"type":"RUN_STARTED","threadId":"other"}`, finished())
	all := `["a","a","open","c"]`
	for run, want := range map[string]string{
		"a": all, "open": `["open","c"]`, "empty": `["c"]`, "deleted": all, "unknown": all, "foreign": all,
	} {
		h.has(h.get("/v1/threads/t/records?fromRun="+run), "records.#.runId", want)
	}
	cursor := h.get("/v1/threads/t/records?fromRun=open&limit=1").json(t, "cursor").(string)
	h.has(h.get("/v1/threads/t/records?fromRun=open&cursor="+cursor), "records.#.runId", `["c"]`)
}

func TestLargestToolResultWithItsRecord(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	id := strings.Repeat("c", 1000)
	h.run("r", `{"type":"TOOL_CALL_START","toolCallId":"`+id+`","toolCallName":"n"}`, `{"type":"TOOL_CALL_END","toolCallId":"`+id+`"}`)
	content := strings.Repeat("x", event.MaxEventBytes)
	result := func(content string) string {
		return `{"type":"TOOL_CALL_RESULT","messageId":"` + id + `-result","toolCallId":"` + id + `","role":"tool","content":"` + content + `"}`
	}
	record := `{"type":"RAW","source":"runlog.record","event":{"step":"tool:` + id + `#1","result":"text"}}`
	h.problem(422, "invalid_event", "POST", "/v1/runs/r/events", result(content+strings.Repeat("x", 2<<10)))
	h.append("r", result(content), record)
	for _, path := range []string{"transcript", "events?from=3", "events?from=3&live=false&envelope=true"} {
		if r := h.must(200, "GET", "/v1/runs/r/"+path, ""); !strings.Contains(string(r.body), `"`+content+`"`) {
			t.Errorf("%s does not have the result", path)
		}
	}
	if page := decodeResponse[recordPage](t, h.get("/v1/runs/r/records")); len(page.Records) != 1 || string(page.Records[0].Event) != record {
		t.Errorf("records: %v", page)
	}
}

// stepRecords sends the requests about step records and branches, for TestOpenAPIConformance.
func (c *conformance) stepRecords() {
	c.h = start(c.h.t)
	c.check(201, "POST", "/v1/runs", `{"runId":"steps","threadId":"steps","newBranch":true}`)
	c.check(200, "POST", "/v1/runs/steps/events", "["+stepRecord("a#1", "1")+","+stepRecord("a#2", "2")+"]")
	c.check(200, "GET", "/v1/runs/steps/records?after=0&limit=1", "")
	c.check(200, "POST", "/v1/runs/steps/events", records(`{"begin":"b#1","host":"h"}`, `{"step":"b#1","error":"no","stack":"s","usage":[{"model":"m"}]}`, `{"failure":{"name":"E","message":"no"}}`))
	c.check(200, "GET", "/v1/runs/steps/steps", "")
	c.check(200, "GET", "/v1/runs/steps/usage", "")
	c.check(200, "GET", "/v1/runs/steps/kept-failures", "")
	c.check(200, "GET", "/v1/runs/steps/tool-errors", "")
	c.check(200, "GET", "/v1/runs/steps/private-list?name=chat", "")
	c.check(200, "GET", "/v1/runs/steps/first-input", "")
	c.check(200, "GET", "/v1/threads/steps/records?limit=1", "")
	c.check(200, "GET", "/v1/runs/steps/transcript?scope=branch", "")
}
