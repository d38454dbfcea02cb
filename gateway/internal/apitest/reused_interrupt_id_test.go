package apitest

import (
	"fmt"
	"strings"
	"testing"
)

// raising returns the events with which a run raises the interrupt q. Without a call, it names none.
func raising(message, call, arguments string) string {
	if call == "" {
		return fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","message":%q}]}}`, message)
	}
	return callOf(call, "refund", arguments) + strings.Replace(interruptAbout("q", call), `"reason"`, fmt.Sprintf(`"message":%q,"reason"`, message), 1)
}

func TestApprovalOfAReusedIDNeedsItsInterruptedRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	small, large := raising("m", "c1", `{"euros":10}`), raising("m", "c2", `{"euros":900}`)
	for name, c := range map[string]struct {
		interrupts []string
		payload    string
		passes     bool
	}{
		"other arguments":        {[]string{small, large}, `{"approved":true}`, false},
		"the same id of a call":  {[]string{small, raising("m", "c1", `{"euros":900}`)}, `true`, false},
		"unclear, about a call":  {[]string{small, large}, `"yes"`, false},
		"LangChain's yes":        {[]string{small, large}, `{"decisions":[{"type":"reject"},{"type":"approve"}]}`, false},
		"another message":        {[]string{raising("10?", "", ""), raising("900?", "", "")}, `{"approved":true}`, false},
		"two questions ago":      {[]string{small, large, large}, `{"approved":true}`, false},
		"there and back":         {[]string{large, small, large}, `{"approved":true}`, false},
		"the same call":          {[]string{small, raising("m", "c2", `{ "euros": 10.0 }`)}, `{"approved":true}`, true},
		"the same message":       {[]string{raising("Go on?", "", ""), raising("Go on?", "", "")}, `{"approved":true}`, true},
		"input for one call":     {[]string{raising("Name?", "c1", `{}`), raising("City?", "c1", `{}`)}, `"Oslo"`, true},
		"a denial":               {[]string{small, large}, `{"approved":false}`, true},
		"LangChain's denial":     {[]string{small, large}, `{"decisions":[{"type":"reject"}]}`, true},
		"input instead of a yes": {[]string{raising("Name?", "", ""), raising("Age?", "", "")}, `42`, true},
	} {
		thread := strings.NewReplacer(" ", "-", ",", "", "'", "").Replace(name)
		for n, raises := range c.interrupts {
			h.must(200, "POST", fmt.Sprintf("/v1/runs/%s-%d/events", thread, n), turnIn(thread, "", raises))
		}
		decision, interrupted := `"status":"resolved","payload":`+c.payload, fmt.Sprintf(`"%s-%d"`, thread, len(c.interrupts)-1)
		if !c.passes {
			rejected := h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn(thread, decision))
			h.has(rejected, "interruptStatus", `"replaced"`, "byRunId", interrupted)
			decision += askedBy(interrupted)
		}
		h.must(201, "POST", "/v1/runs", resumeIn(thread, decision))
	}
}

// The earlier question can have been decided in another tab, or deleted.
func TestOldTabOutlastsItsInterrupt(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/a/events", turnIn("t", "", raising("10?", "", "")))
	h.must(200, "POST", "/v1/runs/b/events", turnIn("t", approved, raising("900?", "", "")))
	h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("t", approved))
	h.must(200, "POST", "/v1/runs/c/events", turnIn("t", approved+askedBy(`"b"`), raising("900?", "", "")))
	h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("t", approved))
	for _, run := range []string{"a", "b"} {
		h.must(204, "DELETE", "/v1/runs/"+run, "")
	}
	h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("t", approved))
}
