package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
)

// raiseWith plays a run with these options that ends with the interrupt q.
func (h *harness) raiseWith(thread, options string, headers ...string) {
	h.t.Helper()
	h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":"%s-asks","threadId":%[1]q,%s}`, thread, options), headers...)
	h.must(200, "POST", "/v1/runs/"+thread+"-asks/events", raising("m", "", ""), headers...)
}

func approvalWith(thread, options string) string {
	return "{" + options + resumeIn(thread, approved)[1:]
}

func TestResumedRunInherits(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	asRoot := bearer(root.Text())
	asPage := bearer(ticketOf(t, root, `[{"may":["create"],"prefix":""}]`))
	asCleaner := bearer(ticketOf(t, root, `[{"may":["create","delete"],"prefix":""}]`))
	const first = `"retainMs":3600000,"timeoutMs":60000,` +
		`"metadata":{"dryRun":true,"n":12345678901234567890,"runlog.unset":["x"],"import":{"digest":"d"}}`
	const own = `"retainMs":-1,"timeoutMs":5000,"metadata":{"dry\u0052un":false,"by":"staff"},`
	const inherited = `{"dryRun":true,"n":12345678901234567890}`
	for thread, c := range map[string]struct {
		options                     string
		headers                     []string
		metadata, retainMs, timeout string
	}{
		"plain":    {"", asRoot, inherited, "3600000", "60000"},
		"recorded": {`"holder":"h",`, asRoot, inherited, "3600000", "60000"},
		"page":     {"", asPage, inherited, "3600000", "60000"},
		"writer":   {own, asRoot, `{"n":12345678901234567890,"dry\u0052un":false,"by":"staff"}`, "-1", "5000"},
		"cleaner":  {own, asCleaner, `{"by":"staff","dryRun":true,"n":12345678901234567890}`, "3600000", "60000"},
	} {
		h.raiseWith(thread, first, asRoot...)
		created := h.must(201, "POST", "/v1/runs", approvalWith(thread, c.options), c.headers...)
		h.has(created, "metadata", c.metadata, "retainMs", c.retainMs, "timeoutMs", c.timeout)
		if hasBegun := strings.Contains(string(created.body), "timeoutAt"); hasBegun != (thread == "recorded") {
			t.Errorf("%s: a timeout begins when a host has the run: %s", thread, created)
		}
	}
}

func TestResumeByAppendInherits(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, thread := range []string{"new", "empty"} {
		h.raiseWith(thread, `"retainMs":3600000,"metadata":{"dryRun":true}`)
		if thread == "empty" {
			h.must(201, "POST", "/v1/runs", `{"runId":"empty-resumes","threadId":"empty","started":false}`)
		}
		h.must(200, "POST", "/v1/runs/"+thread+"-resumes/events", turnIn(thread, approved, turnEnds))
		h.has(h.must(200, "GET", "/v1/runs/"+thread+"-resumes", ""), "metadata", `{"dryRun":true}`, "retainMs", "3600000")
	}
	h.has(h.get("/v1/changes?from=0"), `changes.#(change=="updated")#.runId`, `["empty-resumes"]`)
}

func TestResumeOfSeveralRunsInheritsFromEach(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"first","threadId":"t","metadata":{"turn":1}}`)
	h.must(200, "POST", "/v1/runs/first/events", interruptAbout("p", "c"))
	h.raiseWith("t", `"retainMs":3600000,"metadata":{"dryRun":true,"turn":2}`)
	both := fmt.Sprintf(`{"threadId":"t","input":{"resume":[{"interruptId":"p",%s},{"interruptId":"q",%[1]s}]}}`, approved)
	h.has(h.must(201, "POST", "/v1/runs", both), "metadata", `{"dryRun":true,"turn":1}`, "retainMs", "3600000")
}

func TestInheritedMetadataHasTheUsualLimit(t *testing.T) {
	t.Parallel()
	h := start(t)
	half := strings.Repeat("x", event.MaxMetadataBytes/2)
	h.raiseWith("t", fmt.Sprintf(`"metadata":{"a":%q}`, half))
	h.problem(413, "too_large", "POST", "/v1/runs", approvalWith("t", fmt.Sprintf(`"metadata":{"b":%q},`, half)))
	h.must(201, "POST", "/v1/runs", approvalWith("t", fmt.Sprintf(`"metadata":{"a":%q},`, half)))
}
