package apitest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/command"
)

const shortPath = "/transcript?scope=branch&summarized=true"

func summaryBefore(id string) string {
	return fmt.Sprintf(`{"type":"ACTIVITY_SNAPSHOT","messageId":"s","activityType":"runlog.summary","content":{"text":"GIST","before":%q}}`, id)
}

func TestShortConversationOnAllRoutes(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("a", userMessageIn("u1", `"Q1"`), storedReply("a-1-1", "OWN1"), finished())
	h.append("b", userMessageIn("u2", `"Q2"`), storedReply("b-1-1", "OWN2"), finished())
	h.append("c", userMessageIn("u3", `"Q3"`), summaryBefore("u2"), storedReply("c-1-1", "OWN3"), finished())
	h.must(201, "POST", "/v1/runs", `{"runId":"d","threadId":"acme:t","takeoverMs":60000,"input":{"messages":[{"id":"u4","role":"user","content":"Q4"}]}}`)
	check := func(r httpResponse, want string) {
		t.Helper()
		if got := regexp.MustCompile(`Q\d|OWN\d|GIST|nextSummary`).FindAllString(string(r.body), -1); strings.Join(got, " ") != want {
			t.Errorf("want %s in %s", want, r)
		}
	}
	for path, want := range map[string]string{
		"/v1/runs/d/transcript?scope=branch":          "Q1 Q2 Q3 GIST Q4",
		"/v1/runs/d" + shortPath + "&aboveChars=9999": "GIST Q2 Q3 Q4",
		"/v1/runs/d" + shortPath + "&aboveChars=9":    "nextSummary GIST Q2",
		"/v1/runs/c" + shortPath + "&at=1":            "Q1 Q2 Q3",
		promptPath + "d&model=m":                      "Q1 OWN1 Q2 OWN2 Q3 OWN3 Q4",
		promptPath + "d&model=m&summarized=true":      "GIST Q2 OWN2 Q3 OWN3 Q4",
		promptPath + "c&summarized=true":              "Q1 Q2 Q3",
		promptPath + "c&summarized=true&at=2":         "GIST Q2 Q3",
	} {
		check(h.get(path), want)
	}
	h.has(h.get("/v1/runs/c"+shortPath+"&atSummary=s"), "offset", "2")
	for above, want := range map[string]string{"9999": "Q4 GIST Q2 Q3 Q4", "9": "Q4"} { // the first is the input
		check(h.must(200, "POST", "/v1/claims?summarized=true&aboveChars="+above, `{"holder":"h"}`, "Idempotency-Key", "k"), want)
	}
	for _, path := range []string{"/transcript?summarized=true", "/transcript?scope=thread&summarized=true", "/transcript?scope=branch&aboveChars=9",
		shortPath + "&aboveChars=9&keepChars=9", shortPath + "&atSummary=other", shortPath + "&atSummary=s&at=2"} {
		h.problem(400, "bad_request", "GET", "/v1/runs/c"+path, "")
	}
	h.must(416, "GET", promptPath+"d&at=2", "")

	h.must(204, "DELETE", "/v1/runs/b", "")
	h.must(204, "DELETE", "/v1/runs/a", "")
	check(h.get("/v1/runs/d"+shortPath), "GIST Q3 Q4")
	h.must(204, "DELETE", "/v1/runs/c", "")
	check(h.get("/v1/runs/d"+shortPath), "Q4")
}

// Each route must give an open run the same after the upgrade.
func TestOnlyRunsFromLevel14AreWeighed(t *testing.T) {
	t.Parallel()
	n := newNode(t, command.LevelLifetimes)
	h := serve(t, n)
	pdf := `[{"type":"document","source":{"type":"data","mimeType":"application/pdf","value":"BILL` + strings.Repeat("A", 40_000) + `"}}]`
	h.append("a", userMessageIn("u1", `"Q"`), finished())
	h.append("b", userMessageIn("u2", pdf), storedReply("b-1-1", "OWN"), summaryBefore("u2"), finished())
	create := func(run string) {
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":"acme:t","onBusy":"allow","takeoverMs":60000,"input":{"messages":[{"id":%[1]q,"role":"user","content":"Q"}]}}`, run))
	}
	check := func(run string, weighed bool) {
		t.Helper()
		has := func(r httpResponse, word string) bool { return strings.Contains(string(r.body), word) }
		for route, got := range map[string]bool{
			"transcript": has(h.get("/v1/runs/"+run+shortPath+"&aboveChars=20000"), "BILL"),
			"claim":      has(h.must(200, "POST", "/v1/claims?summarized=true&aboveChars=20000", `{"holder":"h"}`, "Idempotency-Key", run), "BILL"),
			"limit":      has(h.get(promptPath+run+"&maxChars=20000"), "BILL"),
			"reasoning":  has(h.get(promptPath+run+"&summarized=true&model=m"), "OWN"),
		} {
			if got != weighed {
				t.Errorf("%s of the %s run: want the new rules: %t", route, run, weighed)
			}
		}
		if has(h.get("/v1/threads/acme:t/envelope?format=openai&at=1&maxChars=20000&head="+run), "BILL") {
			t.Errorf("the envelope of the %s run has the file", run)
		}
	}
	create("older")
	check("older", false)
	n.commit(command.RaiseLevel{Level: command.LevelConversations})
	check("older", false)
	create("newer")
	check("newer", true)
}

func TestTheNoteAfterASummaryHasTheFieldsOfItsModel(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("a", userMessageIn("u1", `"Q"`), strings.Replace(storedReply("a-1-1", "OWN"), `"reasoning"`, `"reasoning_content"`, 1), finished())
	h.append("b", userMessageIn("u2", `"Q"`), summaryBefore("u2"))
	for model, want := range map[string]string{"m": `"Understood.","reasoning_content":""}`, "other": `"Understood."}`} {
		if got := string(h.get(promptPath + "b&summarized=true&at=2&model=" + model).body); !strings.Contains(got, want) || strings.Contains(got, "OWN") {
			t.Errorf("%s gets %s", model, got)
		}
	}
}

func TestASummaryLeavesRoomForAQueuedRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	create := func(run, fields string) {
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":"acme:t",%s,"input":{"messages":[{"id":%[1]q,"role":"user","content":"Q"}]}}`, run, fields))
	}
	isDue := func() bool {
		return strings.Contains(string(h.get("/v1/runs/head"+shortPath+"&aboveChars=9").body), "nextSummary")
	}
	h.append("open", userMessageIn("open", `"Q"`))
	create("edit", `"newBranch":true`)
	h.append("edit", finished())
	create("queued", `"onBusy":"enqueue"`)
	create("head", `"onBusy":"allow"`)
	if isDue() {
		t.Error("a summary would cover the place of the queued run")
	}
	h.do("POST", "/v1/runs/queued/cancel", "{}")
	if !isDue() {
		t.Error("no summary is due after the queued run has ended")
	}
}
