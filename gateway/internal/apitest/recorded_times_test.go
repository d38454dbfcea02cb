package apitest

import (
	"fmt"
	"testing"
	"time"

	"github.com/runlog/runlog/event/accesskey"
)

func TestRecordedTimesCountForFilters(t *testing.T) {
	t.Parallel()
	h := start(t)
	const times = `{"startedAt":1600000000000,"durationMs":60000}`
	h.has(h.must(201, "POST", "/v1/runs", `{"runId":"old","recorded":`+times+`}`), "recorded", times)
	h.must(200, "POST", "/v1/runs/old/events", `[{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"parcel"},{"type":"RUN_FINISHED"}]`)
	h.has(h.must(201, "POST", "/v1/runs", `{"runId":"new"}`), "recorded", "")

	for query, want := range map[string]string{
		"": `["new","old"]`, "until=1600000000001": `["old"]`, "since=1600000000001": `["new"]`, "until=1600000000000": `[]`,
		"minDurationMs=60000": `["old"]`, "minDurationMs=60001": `[]`,
	} {
		h.has(h.get("/v1/runs?"+query), "runs.#.runId", want)
	}
	h.has(h.get("/v1/search?q=parcel&until=1600000000001"), "hits.#.runId", `["old"]`)
	h.has(h.get("/v1/search?q=parcel&since=1600000000001"), "hits", `[]`)
	h.has(h.get("/v1/stats?until=1600000000001&by=tenant"), "groups.#.p50Ms", "[60000]")
	h.has(h.get("/v1/stats?since=1600000000001"), "runs.completed", "0")
}

func TestWrongRecordedTimes(t *testing.T) {
	t.Parallel()
	h := start(t)
	future := fmt.Sprintf(`{"startedAt":%d}`, time.Now().AddDate(1, 0, 0).UnixMilli())
	for _, times := range []string{future, `{"startedAt":1600000000}`, `{"startedAt":"1600000000000"}`, `{"durationMs":-1}`, `{"endedAt":1}`, `7`} {
		h.problem(400, "bad_request", "POST", "/v1/runs", `{"recorded":`+times+`}`)
	}
}

func TestRecordedTimesNeedWrite(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	for status, verbs := range map[int]string{403: `"create"`, 201: `"create","write"`} {
		ticket := ticketOf(t, root, `[{"may":[`+verbs+`],"prefix":"acme:"}]`)
		h.must(status, "POST", "/v1/runs", `{"runId":"acme:r","recorded":{"startedAt":1600000000000}}`, "Authorization", "Bearer "+ticket)
	}
}
