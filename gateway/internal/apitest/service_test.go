package apitest

import (
	"compress/gzip"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
)

func TestService(t *testing.T) {
	t.Parallel()
	h := start(t)
	links, _ := h.must(200, "GET", "/", "").json(t, "links").(map[string]any)
	paths, _ := h.must(200, "GET", "/openapi.json", "").json(t, "paths").(map[string]any)
	for name, path := range links {
		if name == "python" { // the name of the wheel has the version
			h.must(200, "GET", path.(string), "")
			path = "/python/{file}"
		}
		if paths[path.(string)] == nil {
			t.Errorf("the link %s leads to %s, which is no path of the API", name, path)
		}
	}
	if len(links) < 15 {
		t.Errorf("links: %v", links)
	}
	h.must(200, "GET", "/healthz", "")
	if r := h.must(200, "GET", "/readyz", ""); r.json(t, "ready") != true {
		t.Errorf("ready: %s", r)
	}
	h.node.notReady = true
	r := h.must(503, "GET", "/readyz", "")
	if r.json(t, "ready") != false || r.header.Get("Retry-After") == "" {
		t.Errorf("not ready: %s", r)
	}
	h.run("r")
	m := string(h.must(200, "GET", "/metrics", "").body)
	for _, want := range []string{
		`runlog_gateway_request_seconds_count{route="POST /v1/runs/:runId/events",status="2xx"} 1`,
		"runlog_gateway_append_events_sum 1", "runlog_gateway_open_tails 0",
	} {
		if !strings.Contains(m, want) {
			t.Errorf("metrics lack %s", want)
		}
	}
}

func TestCluster(t *testing.T) {
	t.Parallel()
	h := start(t)
	r := h.must(200, "GET", "/v1/cluster", "")
	if r.json(t, "clusterId") != "c1" || r.json(t, "leader") != "n1" {
		t.Errorf("cluster: %s", r)
	}
	h.must(204, "POST", "/v1/cluster/transfer-leadership", "{}")
	h.must(204, "POST", "/v1/cluster/transfer-leadership", "")
	h.node.loseLeader()
	h.problem(503, "unavailable", "POST", "/v1/cluster/transfer-leadership", "")
	if h.node.transfers.Load() != 3 {
		t.Errorf("%d transfers", h.node.transfers.Load())
	}
}

// A host that executes a run needs the conversation as it was at the start of the run.
func TestTranscriptWithEarlierRuns(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("r", startIn("t"), said("m", "hi"), `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"bash"}`, `{"type":"TOOL_CALL_END","toolCallId":"c"}`, finished())
	h.must(201, "POST", "/v1/runs", `{"runId":"next","threadId":"t","input":{"messages":[{"id":"u","role":"user","content":"and?"}]}}`)
	h.append("next", `{"type":"TOOL_CALL_RESULT","messageId":"late","toolCallId":"c","content":"ok"}`, `{"type":"TEXT_MESSAGE_START","messageId":"x"}`)
	for path, want := range map[string]string{"?at=1&scope=thread": "m c u", "?scope=thread": "m c late u x", "?scope=run": "u late x"} {
		var got []string
		messages, _ := h.must(200, "GET", "/v1/runs/next/transcript"+path, "").json(t, "messages").([]any)
		for _, m := range messages {
			got = append(got, m.(map[string]any)["id"].(string))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("transcript%s has %v, want %s", path, got, want)
		}
	}
	h.problem(400, "bad_request", "GET", "/v1/runs/next/transcript?scope=all", "")
}

func TestProjections(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"r","threadId":"t"}`)
	h.append("r", `{"type":"STATE_SNAPSHOT","snapshot":{"n":12345678901234567890}}`,
		`{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\ud83d"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\ude00"}`, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`,
		`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"bash"}`)
	r := h.must(200, "GET", "/v1/runs/r/transcript", "")
	if r.json(t, "runId") != "r" || r.json(t, "threadId") != "t" || r.json(t, "offset") != 7.0 {
		t.Errorf("transcript: %s", r)
	}
	messages, _ := r.json(t, "messages").([]any)
	if len(messages) != 2 || messages[0].(map[string]any)["content"] != "😀" {
		t.Errorf("messages of %s", r)
	}
	r = h.must(200, "GET", "/v1/runs/r/transcript?at=4", "")
	if messages, _ = r.json(t, "messages").([]any); r.json(t, "offset") != 4.0 || len(messages) != 1 {
		t.Errorf("at 4: %s", r)
	}
	r = h.must(200, "GET", "/v1/runs/r/tools", "")
	if calls, _ := r.json(t, "toolCalls").([]any); len(calls) != 1 || r.json(t, "runId") != "r" {
		t.Errorf("tools: %s", r)
	}
	r = h.must(200, "GET", "/v1/runs/r/state", "")
	if got := string(r.body); got != `{"offset":7,"state":{"n":12345678901234567890}}` {
		t.Errorf("state: %s", got)
	}
	for _, path := range []string{"transcript", "tools", "state"} {
		path = "/v1/runs/r/" + path
		etag := h.get(path).header.Get("ETag")
		if r := h.must(304, "GET", path, "", "If-None-Match", etag); len(r.body) > 0 || r.header.Get("ETag") != etag {
			t.Errorf("304 with %v %s", r.header, r)
		}
		h.must(304, "GET", path+"?at=7", "", "If-None-Match", `"other", W/`+etag)
		h.must(200, "GET", path+"?at=6", "", "If-None-Match", etag)
		h.problem(416, "offset_out_of_range", "GET", path+"?at=8", "")
		h.problem(400, "bad_request", "GET", path+"?at=x", "")
		h.problem(404, "run_not_found", "GET", strings.Replace(path, "/r/", "/none/", 1), "")
	}
	h.append("r", custom(1))
	if etag := h.get("/v1/runs/r/state").header.Get("ETag"); etag != `"8-state-8-`+strconv.FormatInt(int64(h.node.run("r").StartedAt), 36)+`"` {
		t.Errorf("ETag after an append: %s", etag)
	}
}

// JSON is compressed if the client asks for it, also in conditional requests. Streams are never compressed.
func TestCompression(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.large("r", 1)
	h.append("r", finished())
	plain := h.get("/v1/runs/r/events")
	gz := h.get("/v1/runs/r/events", "Accept-Encoding", "gzip")
	if gz.header.Get("Content-Encoding") != "gzip" || len(gz.body) > len(plain.body)/10 {
		t.Fatalf("gzip: %v, %d bytes of %d", gz.header, len(gz.body), len(plain.body))
	}
	zr, err := gzip.NewReader(strings.NewReader(string(gz.body)))
	if err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(zr); err != nil || string(b) != string(plain.body) {
		t.Errorf("gzip gave %d bytes, %v", len(b), err)
	}
	zs := h.get("/v1/runs/r/events", "Accept-Encoding", "zstd")
	zd, err := zstd.NewReader(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer zd.Close()
	if b, err := zd.DecodeAll(zs.body, nil); err != nil || string(b) != string(plain.body) {
		t.Errorf("zstd (%q) gave %d bytes, %v", zs.header.Get("Content-Encoding"), len(b), err)
	}
	for _, accept := range []string{"text/event-stream", "application/x-ndjson"} {
		if r := h.get("/v1/runs/r/events", "Accept", accept, "Accept-Encoding", "gzip, zstd"); r.header.Get("Content-Encoding") != "" {
			t.Errorf("%s came compressed", accept)
		}
	}
	long := h.get("/v1/runs/r/transcript", "Accept-Encoding", "gzip")
	h.must(304, "GET", "/v1/runs/r/transcript", "", "Accept-Encoding", "gzip", "If-None-Match", long.header.Get("ETag"))
	h.problem(404, "run_not_found", "GET", "/v1/runs/none", "", "Accept-Encoding", "identity")
}

func TestConfig(t *testing.T) {
	t.Parallel()
	n := newNode(t, event.LevelCurrent)
	for _, c := range []gateway.Config{{}, {Log: n}, {Log: n, Reader: n}, {Log: n, Reader: n, Cluster: n, Heartbeat: -1}} {
		if _, err := gateway.New(c); err == nil {
			t.Errorf("%+v was taken", c)
		}
	}
}

func TestResponsesKeepRawJSON(t *testing.T) {
	t.Parallel()
	h := start(t)
	const metadata = `"metadata":{"a":"<b>\ud83d` + "\u2028" + `","n":12345678901234567890}`
	created := h.must(201, "POST", "/v1/runs", `{"runId":"r",`+metadata+`}`)
	for _, r := range []httpResponse{created, h.get("/v1/runs/r"), h.get("/v1/runs")} {
		if !strings.Contains(string(r.body), metadata) {
			t.Error(r)
		}
	}
}
