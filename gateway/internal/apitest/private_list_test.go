package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

const chatList = "/private-list?name=chat"

// twoSavingTurns writes two turns that save a list, and begins a third.
func (h *harness) twoSavingTurns(as ...string) {
	h.t.Helper()
	h.must(200, "POST", "/v1/runs/acme:r1/events", userMessageIn("u1", `"Q"`)+records(
		`{"list":"chat","id":"a","at":0,"add":["SECRET\ud83d",12345678901234567890]}`,
		`{"list":"chat","id":"b","after":"a","keep":[[0,2]],"needsRun":"acme:r1"}`,
	)+finished(), as...)
	h.must(200, "POST", "/v1/runs/acme:r2/events", userMessageIn("u2", `"Q"`)+records(
		`{"list":"chat","id":"c","after":"b","at":2,"add":["SECRET-2"]}`,
		`{"list":"chat","id":"d","after":"c","keep":[[0,3]],"needsRun":"acme:r1"}`,
	)+finished(), as...)
	h.must(200, "POST", "/v1/runs/acme:r3/events", userMessageIn("u3", `"Q"`), as...)
}

func TestAPrivateListKeepsItsBytes(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.twoSavingTurns()
	h.mentions(h.get("/v1/runs/acme:r3"+chatList), `"parts":[{"items":["SECRET\ud83d",12345678901234567890,"SECRET-2"]}]`, `"needsRun":"acme:r1"`)
	h.mentions(h.get("/v1/runs/acme:r3"+chatList+"&known=b"), `"parts":[{"known":[0,2]},{"items":["SECRET-2"]}]`)
	h.has(h.get("/v1/runs/acme:r3/private-list?name=other"), "parts", `[]`)

	h.must(204, "DELETE", "/v1/runs/acme:r1", "")
	h.has(h.get("/v1/runs/acme:r3"+chatList+"&known=d"), "parts", `[{"items":["SECRET-2"]}]`, "partial", "true")
}

func TestAPrivateListNeedsWriteOnAllItsRuns(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	h.twoSavingTurns(bearer(root.Text())...)
	for grant, status := range map[string]int{
		`{"may":["write"],"thread":"acme:t"}`:                                 200,
		`{"may":["write"],"run":"acme:r3"},{"may":["write"],"run":"acme:r2"}`: 403,
		`{"may":["create","delete"],"prefix":"acme:"}`:                        403,
	} {
		as := bearer(ticketOf(t, root, `[{"may":["read"],"thread":"acme:t"},`+grant+`]`))
		if r := h.must(status, "GET", "/v1/runs/acme:r3"+chatList, "", as...); strings.Contains(string(r.body), "SECRET") != (status == 200) {
			t.Errorf("with %s: %s", grant, r)
		}
	}
}
