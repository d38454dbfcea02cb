package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

func TestExport(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("é a", `{"type":"RUN_STARTED","threadId":"t","input":{"messages":[{"id":"s","role":"system","content":"Be brief."},{"id":"u","role":"user","content":"Hi"}]}}`,
		said("m1", "Hello"), finished())
	for path, want := range map[string]string{
		"/v1/threads/t/envelope?format=openai":       `"messages":[{"role":"system","content":"Be brief."},{"role":"user","content":"Hi"},{"role":"assistant","content":"Hello"}],"kept":3,"omitted":0}`,
		"/v1/threads/t/envelope?format=anthropic":    `"system":"Be brief.","messages":[{"role":"user","content":[{"type":"text","text":"Hi"}]},{"role":"assistant","content":[{"type":"text","text":"Hello"}]}],"kept":3,"omitted":0}`,
		"/v1/threads/none/envelope?format=anthropic": `"format":"anthropic","messages":[],"kept":0,"omitted":0}`,
		"/v1/threads/t/markdown":                     "# Thread `t`\n\n## System\n\nBe brief.\n\n## User\n\nHi\n\n## Assistant\n\nHello\n",
		"/v1/runs/%C3%A9%20a/markdown?at=1":          "# Run `é a`\n\n## System\n\nBe brief.\n\n## User\n\nHi\n",
	} {
		if r := h.must(200, "GET", path, ""); !strings.HasSuffix(string(r.body), want) {
			t.Errorf("%s: got %s", path, r.body)
		}
	}
	h.get("/v1/runs/%C3%A9%20a/markdown").want(t, "Content-Type", "text/markdown; charset=utf-8", "Content-Disposition", "attachment; filename*=utf-8''%C3%A9-a.md")
	h.problem(404, "run_not_found", "GET", "/v1/runs/none/markdown", "")
}

func TestMarkdownHasAnInterruptWithoutACall(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	admin := bearer(root.Text())
	// The backticks of Markdown are apostrophes here.
	has := func(path, want string, credential []string) {
		t.Helper()
		if got := strings.ReplaceAll(string(h.must(200, "GET", path, "", credential...).body), "`", "'"); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", path, got, want)
		}
	}
	const message = "\n'''\n## Refund?\n'''\n"
	h.must(200, "POST", "/v1/runs/asks/events", turnIn("t", "", raising("## Refund?", "", "")), admin...)
	has("/v1/threads/t/markdown", "# Thread 't'\n\n## Interrupt 'q' (waits for a decision)\n"+message, admin)

	h.must(200, "POST", "/v1/runs/pays/events", turnIn("t", `"status":"resolved","payload":true`, turnFails), admin...)
	h.must(200, "POST", "/v1/runs/denies/events", turnIn("t", `"status":"resolved","payload":false`, turnEnds), admin...)
	const decided = "\n## Interrupt 'q' (resolved)\n" + message +
		"\nApproved before, and that run failed. A host had begun run 'pays'.\n\n'''\ntrue\n'''\n" +
		"\nDenied in run 'denies'.\n\n'''\nfalse\n'''\n"
	has("/v1/threads/t/markdown", "# Thread 't'\n"+decided+"\n## This turn failed\n\nThe error of run 'pays':\n\n'''\nm\n'''\n", admin)
	has("/v1/runs/asks/markdown", "# Run 'asks'\n"+decided, admin)
	has("/v1/runs/asks/markdown?at=1", "# Run 'asks'\n", admin)
	has("/v1/runs/asks/markdown", "# Run 'asks'\n", bearer(ticketOf(t, root, `[{"may":["read"],"run":"asks"}]`)))
}

func TestEnvelopeUpToAUserMessage(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, n := range []string{"1", "2", "3"} {
		h.append("r"+n, `{"type":"RUN_STARTED","threadId":"t","input":{"messages":[{"id":"u`+n+`","role":"user","content":"Q`+n+`"}]}}`, said("m"+n, "A"+n), finished())
	}
	h.append("foreign", `{"type":"RUN_STARTED","threadId":"other"}`)
	want := `"messages":[{"role":"user","content":"Q1"},{"role":"assistant","content":"A1"},{"role":"user","content":"Q2"}],"kept":3,"omitted":0,"offset":1}`
	if r := h.must(200, "GET", "/v1/threads/t/envelope?format=openai&head=r2&at=1", ""); !strings.HasSuffix(string(r.body), want) {
		t.Errorf("got %s", r.body)
	}
	h.problem(400, "bad_request", "GET", "/v1/threads/t/envelope?at=1", "")
	h.problem(404, "run_not_found", "GET", "/v1/threads/t/envelope?head=foreign&at=1", "")
}
