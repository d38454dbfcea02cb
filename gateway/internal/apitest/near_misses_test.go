package apitest

import (
	"fmt"
	"strings"
	"testing"
)

func TestNearMissesAreRejected(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h"}`)
	for path, near := range map[string]map[string]string{
		"/v1/runs": {
			"startsAt": "startAt", "startAtMs": "startAt", "startTime": "startAt", "delayMs": "startAt", "run_at": "startAt",
			"timeout": "timeoutMs", "timeoutSeconds": "timeoutMs", "lease": "leaseMs", "thread": "threadId", "treadId": "threadId",
			"parentId": "parentRunId", "agentName": "agent", "agnet": "agent", "inputs": "input", "priorty": "priority",
			"idempotencyKey": "Idempotency-Key",
		},
		"/v1/runs/r/cancel": {"within": "withinMs", "raeson": "reason"},
		"/v1/runs/r/retry":  {"forced": "force"},
	} {
		for sent, meant := range near {
			r := h.problem(400, "bad_request", "POST", path, fmt.Sprintf(`{%q:5}`, sent))
			if body := string(r.body); !strings.Contains(body, sent+" is not known") || !strings.Contains(body, " "+meant) {
				t.Errorf("%s with %s: %s", path, sent, r)
			}
		}
	}
	h.has(h.get("/v1/runs"), "runs.#.runId", `["r"]`)
}

func TestTimesThatCannotBeMeantAreRejected(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	for _, at := range []int64{60, 3600000, 20990131, 1800000000, 34560000000, 209901311200} {
		h.problem(400, "bad_request", "POST", "/v1/runs", fmt.Sprintf(`{"startAt":%d}`, at))
		h.host(400, 1, "a/wait", fmt.Sprintf(`{"until":%d}`, at))
	}
	for _, at := range []int64{0, 1, 1580479200000, farAhead} {
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"startAt":%d}`, at))
		h.must(200, "GET", fmt.Sprintf("/v1/runs?since=%d", at), "")
	}
	for _, filter := range []string{"runs?since=3600000", "runs?until=1800000000", "threads?since=20270131"} {
		h.problem(400, "bad_request", "GET", "/v1/"+filter, "")
	}
}

func TestAnInterruptThatWouldNeverExpireIsRejected(t *testing.T) {
	t.Parallel()
	h := start(t)
	raising := func(terms string) string {
		return `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"p","reason":"r"},{"id":"q","reason":"r",` + terms + `}]}}`
	}
	h.must(201, "POST", "/v1/runs", `{"runId":"r"}`)
	for _, terms := range []string{
		`"expiresAt":"31.01.2020"`, `"expiresAt":"Fri, 31 Jan 2020 14:00:00 GMT"`, `"expiresAt":"1580479200000"`, `"expiresAt":1580479200000`,
		`"expiresAt":"31012020"`, `"expiresAt":"2020-31-01"`, `"expiresAt":"2020-01-31T99:00Z"`, `"expires_at":"2020-01-31"`, `"expiresIn":60`,
	} {
		h.problem(422, "invalid_event", "POST", "/v1/runs/r/events", raising(terms))
		if r := h.do("POST", "/v1/stream/runs/r", raising(terms), asJSON...); !strings.Contains(string(r.body), "expiresAt") {
			t.Errorf("a stream with %s: %s", terms, r)
		}
		if r := h.do("POST", "/v1/runs/r/replay", startIn("r")+"\n"+raising(terms)); !strings.Contains(string(r.body), "expiresAt") {
			t.Errorf("a replay with %s: %s", terms, r)
		}
	}
	h.has(h.get("/v1/runs/r"), "status", `"running"`)
	for i, terms := range []string{`"expiresAt":null`, `"expiresAt":""`, `"expiresAt":"2020-01-31"`, `"expiresAt":"2020-01-31 14:00:00.123456+01:00"`} {
		h.must(200, "POST", fmt.Sprintf("/v1/runs/ok%d/events", i), startIn(fmt.Sprint("t", i))+"\n"+raising(terms))
	}
}
