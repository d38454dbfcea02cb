package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
)

func TestWrongSchedules(t *testing.T) {
	t.Parallel()
	h := start(t)
	for body, member := range map[string]string{
		`{}`:                                            "cron",
		`{"cron":"0 0 30 2 *"}`:                         "never",
		`{"cron":"@every 10ms"}`:                        "one second",
		`{"cron":"@daily","zone":"Berlin"}`:             "zone",
		`{"cron":"@daily","zone":""}`:                   "zone",
		`{"cron":"@daily","timezone":"UTC"}`:            "timezone",
		`{"cron":"@daily","input":"hello"}`:             "input",
		`{"cron":"@daily","input":{"resume":"cv.pdf"}}`: "resume",
		`{"cron":"0 7 L * *"}`:                          "not supported",
		`{"cron":"0 7 * * MON#1"}`:                      "not supported",
		`{"cron":"@daily","paused":"yes"}`:              "paused",
		`{"cron":"@daily","priority":"urgent"}`:         "priority",
		`{"cron":"@daily","input":{"resume":[{"interruptId":"i","status":"resolved"}]}}`: "resume",
	} {
		if r := h.problem(400, "bad_request", "PUT", "/v1/schedules/s", body); !strings.Contains(string(r.body), member) {
			t.Errorf("%s: %s", body, r)
		}
	}
	h.problem(400, "bad_request", "PUT", "/v1/schedules/"+strings.Repeat("x", event.MaxScheduleIDBytes+1), `{"cron":"@daily"}`)
	h.problem(400, "bad_request", "PUT", "/v1/schedules/s", `{"cron":"@daily","retainMs":-2}`)
	h.problem(413, "too_large", "PUT", "/v1/schedules/s", `{"cron":"@daily","input":{"a":"`+strings.Repeat("x", event.MaxScheduleInputBytes)+`"}}`)
	h.problem(404, "schedule_not_found", "GET", "/v1/schedules/s", "")
}

func TestScheduleCanBeSentBack(t *testing.T) {
	t.Parallel()
	h := start(t)
	const input = `"input":{"n":12345678901234567890,"half":"\ud83d<"}`
	first := string(h.must(201, "PUT", "/v1/schedules/a%2Fb", `{"cron":"@every 24h",`+input+`,"paused":true,"limit":{"key":"k","max":2}}`).body)
	if again := string(h.must(200, "PUT", "/v1/schedules/a%2Fb", first).body); again != first || !strings.Contains(first, input) {
		t.Errorf("%s, then %s", first, again)
	}
}

func TestAccessToSchedules(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	as := func(credential string) []string { return []string{"Authorization", "Bearer " + credential} }
	operator := as(root.Text())
	key := func(grants string) []string { return as(h.newKey(grants, operator).Text()) }
	writer := h.newKey(`[{"may":["write"],"prefix":"acme:"},{"may":["read"],"prefix":"zeta:"}]`, operator)
	const daily = `{"cron":"@daily"}`
	listed := func(query string, who []string, want string) {
		t.Helper()
		if got := gjson.GetBytes(h.must(200, "GET", "/v1/schedules"+query, "", who...).body, "[schedules.#.scheduleId,nextCursor]").Raw; got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	for _, id := range []string{"acme:1", "acme:2", "globex:1", "zeta:1"} {
		h.must(201, "PUT", "/v1/schedules/"+id, daily, operator...)
	}
	const retained = `{"cron":"@daily","retainMs":1000}`
	h.problem(403, "forbidden", "PUT", "/v1/schedules/acme:1", retained, as(writer.Text())...)
	if r := h.must(200, "PUT", "/v1/schedules/acme:1", retained, operator...); !strings.Contains(string(r.body), `"retainMs":1000`) {
		t.Errorf("with delete: %s", r)
	}
	h.must(201, "PUT", "/v1/schedules/acme:3", daily, as(writer.Text())...)
	for method, body := range map[string]string{"PUT": daily, "GET": "", "DELETE": ""} {
		h.problem(403, "forbidden", method, "/v1/schedules/globex:1", body, as(writer.Text())...)
	}
	reader := key(`[{"may":["create"],"prefix":"acme:"}]`)
	h.problem(403, "forbidden", "DELETE", "/v1/schedules/acme:1", "", reader...)
	for _, who := range [][]string{reader, key(`[{"may":["write"],"thread":"acme:1"}]`), as(ticketOf(t, root, `[{"may":["write"],"prefix":"acme:"}]`))} {
		h.problem(403, "forbidden", "PUT", "/v1/schedules/acme:1", daily, who...)
	}
	listed("?limit=3", as(writer.Text()), `[["acme:1","acme:2","acme:3"],"acme:3"]`)
	listed("?limit=3&cursor=acme:3", as(writer.Text()), `[["zeta:1"]]`)
	listed("?prefix=globex:", as(writer.Text()), `[[]]`)

	h.must(204, "DELETE", "/v1/schedules/acme:2", "", key(`[{"may":["delete"],"prefix":"acme:"}]`)...)
	h.must(204, "DELETE", fmt.Sprint("/v1/keys/", writer.ID), "", operator...)
	listed("?prefix=acme:", operator, `[["acme:1"]]`)

	fixed := key(`[{"may":["create","write"],"prefix":"acme:","runs":{"agent":"small","limit":{"key":"k","max":1}}}]`)
	h.problem(403, "forbidden", "PUT", "/v1/schedules/acme:4", `{"cron":"@daily","agent":"large"}`, fixed...)
	if r := h.must(201, "PUT", "/v1/schedules/acme:4", daily, fixed...); r.json(t, "agent") != "small" || r.json(t, "limit") == nil {
		t.Errorf("%s", r)
	}
}
