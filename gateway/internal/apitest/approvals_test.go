package apitest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/await"
)

const (
	approved   = `"status":"resolved","payload":{"approved":true}`
	turnFails  = `{"type":"RUN_ERROR","message":"m"}`
	turnEnds   = `{"type":"RUN_FINISHED"}`
	callResult = `{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":"x"}`
)

func callOf(id, name, arguments string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_CHUNK","toolCallId":%q,"toolCallName":%q,"delta":%q}`, id, name, arguments)
}

func interruptAbout(interrupt, call string) string {
	return fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":%q,"reason":"r","toolCallId":%q}]}}`, interrupt, call)
}

// turnIn returns the events of a run. resume is its decision on q, or empty.
func turnIn(thread, resume string, events ...string) string {
	started := fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q}`, thread)
	if resume != "" {
		started = `{"type":"RUN_STARTED",` + resumeIn(thread, resume)[1:]
	}
	return strings.Join(append([]string{started}, events...), "\n")
}

func askedBy(run string) string { return `,"metadata":{"runlog.askedBy":` + run + `}` }

var largeRefund = callOf("c", "refund", `{"euros":900}`)

func TestApprovalCoversOnlyItsCall(t *testing.T) {
	t.Parallel()
	const snapshot = `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"c","role":"assistant","toolCalls":[` +
		`{"id":"c","type":"function","function":{"name":"refund","arguments":"{}"}}]}]}`
	for _, level := range []event.Level{command.LevelLifetimes, event.LevelCurrent} {
		h := serve(t, newNode(t, level))
		for thread, later := range map[string]struct {
			resume   string
			events   []string
			replaces bool
		}{
			"other-arguments":     {"", []string{largeRefund, interruptAbout("p", "c")}, true},
			"other-name":          {"", []string{callOf("c", "charge", `{"euros":5}`), turnEnds}, true},
			"other-name-answered": {"", []string{callOf("c", "charge", `{"euros":5}`), callResult, turnEnds}, true},
			"half-arguments":      {"", []string{callOf("c", "refund", `{"euros":5`), turnFails}, true},
			"close-number":        {"", []string{callOf("c", "refund", `{"euros":5.00000000000000000001}`), turnEnds}, true},
			"still-open":          {"", []string{largeRefund}, true},
			"with-result":         {"", []string{largeRefund, callResult, turnEnds}, true},
			"after-a-result":      {"", []string{callResult, largeRefund, turnEnds}, true},
			"snapshot":            {"", []string{snapshot, turnEnds}, true},
			"after-cancellation":  {`"status":"cancelled"`, []string{largeRefund, turnFails}, true},
			"same-call":           {"", []string{callOf("c", "refund", `{ "euros": 5 }`), turnEnds}, false},
			"same-number":         {"", []string{callOf("c", "refund", `{"euros":5.00}`), turnEnds}, false},
			"other-id":            {"", []string{callOf("d", "refund", `{"euros":900}`), interruptAbout("p", "d")}, false},
			"edited":              {approved, []string{largeRefund, turnFails}, false},
			"after-the-approval":  {approved, []string{callResult, largeRefund, turnFails}, false},
		} {
			h.must(200, "POST", "/v1/runs/"+thread+"-1/events", refundInterrupt(thread, ""))
			h.must(200, "POST", "/v1/runs/"+thread+"-2/events", turnIn(thread, later.resume, later.events...))
			h.must(200, "POST", "/v1/runs/"+thread+"-3/events", turnIn(thread, "", turnEnds))
			if !later.replaces {
				h.must(201, "POST", "/v1/runs", resumeIn(thread, approved))
				continue
			}
			rejected := h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn(thread, approved))
			h.has(rejected, "interruptStatus", `"replaced"`, "byRunId", `"`+thread+`-2"`, "toolCallId", `"c"`)
			h.must(200, "POST", "/v1/runs/"+thread+"-4/events", turnIn(thread, `"status":"resolved","payload":{"approved":false}`, turnFails))
			h.must(201, "POST", "/v1/runs", resumeIn(thread, `"status":"cancelled"`))
		}
	}
}

func TestEveryRouteReviewsDecisions(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/second/events", turnIn("t", "", largeRefund, turnEnds))
	h.must(201, "POST", "/v1/runs", `{"runId":"empty","threadId":"t","started":false}`)
	started := turnIn("t", approved)
	for _, way := range []struct{ method, path, body string }{
		{"POST", "/v1/runs/new/events", started},
		{"POST", "/v1/runs/empty/events", strings.Replace(started, `"threadId":"t",`, "", 1)},
		{"PUT", "/v1/stream/runs/new", "[" + started + "]"},
		{"POST", "/v1/stream/runs/empty", "[" + started + "]"},
	} {
		h.problem(409, "interrupt_not_pending", way.method, way.path, way.body, "Content-Type", "application/json")
	}
	if r := h.must(200, "POST", "/v1/append", `{"runId":"new","events":[`+started+"]}\n"); !strings.Contains(string(r.body), `"replaced"`) {
		t.Errorf("the stream of appends answers %s", r.body)
	}
}

func TestDecisionNamesTheInterruptedRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/a:first/events", refundInterrupt("a:t", ""))
	h.must(200, "POST", "/v1/runs/a:second/events", turnIn("a:t", "", largeRefund, interruptAbout("q", "c")))
	for _, resume := range []string{approved + askedBy(`"a:first"`), approved + askedBy("7"), approved + askedBy("null"), `"status":"cancelled"` + askedBy(`"first"`)} {
		rejected := h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("a:t", resume))
		h.has(rejected, "interruptStatus", `"replaced"`, "byRunId", `"a:second"`, "toolCallId", "")
	}
	for i, interrupted := range []string{`"second"`, `"a:second"`} {
		h.must(200, "POST", fmt.Sprintf("/v1/runs/a:%d/events", i), turnIn("a:t", approved+askedBy(interrupted), turnFails))
	}
	decision := `{"runId":"a:answer",` + resumeIn("a:t", approved+askedBy(`"a:second"`))[1:]
	h.must(201, "POST", "/v1/runs", decision)
	h.must(200, "POST", "/v1/runs/a:answer/events", interruptAbout("q", "c"))
	h.must(200, "POST", "/v1/runs", decision) // the request is repeated
}

func TestOpenTurnCannotReplaceWhatIsApproved(t *testing.T) {
	t.Parallel()
	h := start(t)
	for thread, c := range map[string]struct {
		call, resume, next string
		status             int
	}{
		"same-call-id":      {"c", approved, largeRefund, 422},
		"id-of-transcript":  {"c--r1", approved, largeRefund, 422},
		"same-interrupt-id": {"c", approved, interruptAbout("q", "d"), 422},
		"named-asker":       {"", approved + askedBy(`"named-asker-1"`), interruptAbout("q", ""), 422},
		"unnamed-asker":     {"", approved, interruptAbout("q", ""), 200},
		"same-interrupt":    {"c", approved, interruptAbout("q", "c"), 200},
		"other-call-id":     {"c", approved, callOf("d", "refund", "{}"), 200},
		"denied":            {"c", `"status":"resolved","payload":false`, largeRefund, 200},
	} {
		h.must(200, "POST", "/v1/runs/"+thread+"-1/events", turnIn(thread, "", callOf("c", "refund", "{}"), interruptAbout("q", c.call)))
		h.must(200, "POST", "/v1/runs/"+thread+"-2/events", turnIn(thread, ""))
		h.must(201, "POST", "/v1/runs", `{"onBusy":"enqueue",`+resumeIn(thread, c.resume)[1:])
		h.must(c.status, "POST", "/v1/runs/"+thread+"-2/events", c.next)
	}
}

// refundMessages returns a field with one message that has the call c.
func refundMessages(message string, euros int) string {
	return fmt.Sprintf(`"messages":[{"id":%q,"role":"assistant","toolCalls":[`+
		`{"id":"c","type":"function","function":{"name":"refund","arguments":"{\"euros\": %d}"}}]}]`, message, euros)
}

func refundSnapshot(message string, euros int) string {
	return `{"type":"MESSAGES_SNAPSHOT",` + refundMessages(message, euros) + "}"
}

func TestSnapshotCannotChangeWhatIsApproved(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/first/events", turnIn("t", "", callOf("c", "refund", `{"euros":10}`), interruptAbout("q", "c")))
	h.must(200, "POST", "/v1/runs/second/events", turnIn("t", ""))
	h.must(200, "POST", "/v1/runs/answer/events", turnIn("t", approved))
	for _, message := range []string{"c", "other"} {
		h.must(422, "POST", "/v1/runs/second/events", refundSnapshot(message, 900))
	}
	if r := h.must(200, "POST", "/v1/append", `{"runId":"second","events":[`+refundSnapshot("c", 900)+"]}\n"); !strings.Contains(string(r.body), "may not change") {
		t.Errorf("the stream of appends answers %s", r.body)
	}
	h.must(200, "POST", "/v1/runs/second/events", refundSnapshot("c", 10))
	h.must(200, "POST", "/v1/runs/later/events", turnIn("t", "", refundSnapshot("c", 900)))
	h.has(h.get("/v1/runs/answer/transcript?scope=branch&at=1"), "messages.0.toolCalls.0.function.arguments", `"{\"euros\": 10}"`)
	h.must(200, "POST", "/v1/runs/answer/events", refundSnapshot("c", 7)+"\n"+turnEnds) // an approver's edit
	h.must(200, "POST", "/v1/runs/second/events", refundSnapshot("c", 900))
}

func TestApprovalOutlastsARepeatedInterrupt(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/second/events", turnIn("t", ""))
	h.must(200, "POST", "/v1/runs/third/events", turnIn("t", ""))
	h.must(201, "POST", "/v1/runs", resumeIn("t", approved))
	h.must(200, "POST", "/v1/runs/second/events", interruptAbout("q", "c"))
	h.must(422, "POST", "/v1/runs/newer/events", turnIn("t", "", interruptAbout("q", "d")))
	h.must(422, "POST", "/v1/runs/third/events", largeRefund)
}

func TestInterruptOfOverlappingRunsNamesItsOwnCall(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/first/events", turnIn("t", "", largeRefund, callResult, turnEnds))
	h.must(200, "POST", "/v1/runs/second/events", turnIn("t", ""))
	h.must(200, "POST", "/v1/runs/third/events", refundInterrupt("t", ""))
	h.has(h.get("/v1/threads/t"), "interrupts.0.interrupt.toolCallId", `"c--r3"`)
	h.must(200, "POST", "/v1/runs/second/events", callOf("d", "refund", "{}")+"\n"+interruptAbout("q", "d"))
	h.has(h.get("/v1/threads/t"), "interrupts.0.interrupt.toolCallId", `"d"`)
}

// overtakenReader calls a function after each review.
type overtakenReader struct {
	gateway.Reader
	after func()
}

func (r overtakenReader) ReviewDecisions(ctx context.Context, thread event.ThreadID, run event.RunID, started *event.Event,
	admit func(ctx context.Context, fold func(context.Context) error) error,
) (event.Review, error) {
	defer r.after()
	return r.Reader.ReviewDecisions(ctx, thread, run, started, admit)
}

func TestTurnBetweenReviewAndProposal(t *testing.T) {
	t.Parallel()
	for call, status := range map[string]int{"c": 409, "d": 201} {
		var h *harness
		turn := sync.OnceFunc(func() {
			h.must(200, "POST", "/v1/runs/second/events", turnIn("t", "", callOf(call, "refund", "{}"), turnEnds))
		})
		h = start(t, func(c *gateway.Config) { c.Reader = overtakenReader{c.Reader, turn} })
		h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
		h.must(status, "POST", "/v1/runs", resumeIn("t", approved))
	}
}

func TestMessagesBetweenReviewAndProposal(t *testing.T) {
	t.Parallel()
	for events, status := range map[string]int{
		turnIn("t", "", refundSnapshot("c", 900)):                                              409,
		turnIn("t", "", refundSnapshot("c", 5)):                                                201,
		`{"type":"RUN_STARTED","threadId":"t","input":{` + refundMessages("other", 900) + `}}`: 409,
	} {
		var h *harness
		turn := sync.OnceFunc(func() { h.must(200, "POST", "/v1/runs/second/events", events) })
		h = start(t, func(c *gateway.Config) { c.Reader = overtakenReader{c.Reader, turn} })
		h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
		h.must(status, "POST", "/v1/runs", resumeIn("t", approved))
	}
}

func TestReviewsEndInAThreadThatAlwaysChanges(t *testing.T) {
	t.Parallel()
	var h *harness
	snapshot := func() { h.must(200, "POST", "/v1/runs/second/events", refundSnapshot("c", 5)) }
	h = start(t, func(c *gateway.Config) { c.Reader = overtakenReader{c.Reader, snapshot} })
	h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/second/events", turnIn("t", ""))
	h.has(h.must(503, "POST", "/v1/runs", resumeIn("t", approved)), "code", `"unavailable"`)
}

// lateApprovalReader calls a function after each search for approvals.
type lateApprovalReader struct {
	gateway.Reader
	after func()
}

func (r lateApprovalReader) PrecedesApproval(thread event.ThreadID, run event.RunID) (bool, error) {
	defer r.after()
	return r.Reader.PrecedesApproval(thread, run)
}

func TestApprovalOvertakesASnapshot(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(h *harness){
		"changed": func(h *harness) { h.must(422, "POST", "/v1/runs/second/events", refundSnapshot("c", 900)) },
		"same":    func(h *harness) { h.must(200, "POST", "/v1/runs/second/events", refundSnapshot("c", 5)) },
		"durable stream": func(h *harness) {
			h.has(h.post(422, "/streams/runs/second", list(wire(2, refundSnapshot("c", 900)))), "code", `"invalid_event"`)
			h.post(204, "/streams/runs/second", list(wire(2, refundSnapshot("c", 5))))
		},
		"stream of appends": func(h *harness) {
			s := h.appendStream()
			for _, want := range []string{`"code":"unavailable"`, "may not change"} {
				s.send(turnLine("second", refundSnapshot("c", 900)))
				s.expect("second", want)
			}
			s.end()
		},
	} {
		t.Run(name, func(t *testing.T) {
			var h *harness
			approve := sync.OnceFunc(func() { h.must(201, "POST", "/v1/runs", resumeIn("t", approved)) })
			h = start(t, func(c *gateway.Config) { c.Reader = lateApprovalReader{c.Reader, approve} })
			h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
			h.put(201, "/streams/runs/second", list(wire(1, turnIn("t", ""))))
			write(h)
		})
	}
}

func TestQueuedMessageCannotReplaceACall(t *testing.T) {
	t.Parallel()
	for euros, status := range map[int]int{900: 409, 5: 201} {
		h := start(t)
		h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
		h.must(200, "POST", "/v1/runs/second/events", turnIn("t", ""))
		h.must(201, "POST", "/v1/runs", `{"threadId":"t","onBusy":"enqueue","input":{`+refundMessages("other", euros)+`}}`)
		h.must(status, "POST", "/v1/runs", resumeIn("t", approved))
	}
}

func TestTakenMessageCannotReplaceACall(t *testing.T) {
	t.Parallel()
	for euros, status := range map[int]int{900: 422, 5: 200} {
		h := start(t)
		h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
		h.must(200, "POST", "/v1/runs/second/events", turnIn("t", ""))
		h.must(201, "POST", "/v1/runs", resumeIn("t", approved))
		messages := "{" + refundMessages("other", euros) + "}"
		h.must(201, "POST", "/v1/runs", `{"threadId":"t","onBusy":"enqueue","input":`+messages+"}")
		taken := `{"type":"CUSTOM","name":"runlog.taken","value":` + messages + "}"
		h.must(status, "POST", "/v1/runs/second/events", list(string(event.TakeRecord(3)), taken))
		h.must(status, "POST", "/v1/runs/second/events", taken) // a transcript does not ask for the record
	}
}

func TestSnapshotCannotReplaceACallWithASecondInterrupt(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/first/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/second/events", turnIn("t", ""))
	h.must(201, "POST", "/v1/runs", resumeIn("t", approved))
	h.must(200, "POST", "/v1/runs/third/events", refundInterrupt("t", ""))
	h.must(422, "POST", "/v1/runs/second/events", refundSnapshot("c", 900))
	h.must(200, "POST", "/v1/runs/second/events", refundSnapshot("c", 5))
}

func TestHostGetsTheCallThatWasShown(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(200, "POST", "/v1/runs/before/events", turnIn("t", "", largeRefund, callResult, turnEnds))
	h.must(200, "POST", "/v1/runs/asker/events", refundInterrupt("t", ""))
	h.must(200, "POST", "/v1/runs/edit/events", turnIn("t", approved, largeRefund, turnFails))
	const shown = `{"name":"refund","arguments":"{\"euros\":5}"}`
	h.has(h.get("/v1/interrupts"), "interrupts.0.toolCall", shown)
	h.must(200, "POST", "/v1/runs/answer/events", turnIn("t", approved))
	for _, query := range []string{"messages=false", "head=asker"} {
		h.has(h.get("/v1/threads/t?"+query), "interrupts.0.toolCall", shown)
	}
	h.has(h.problem(409, "run_active", "DELETE", "/v1/runs/edit", ""), "activeRunId", `"answer"`)
	h.must(200, "POST", "/v1/runs/answer/events", turnEnds)
	h.has(h.get("/v1/threads/t"), "interrupts.0.toolCall", "")
}

func TestIdleRunDoesNotBlockAnApproval(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, thread := range []string{"idle", "busy"} {
		h.must(200, "POST", "/v1/runs/"+thread+"/events", turnIn(thread, "", largeRefund))
		h.must(200, "POST", "/v1/runs/"+thread+"-asker/events", refundInterrupt(thread, ""))
		began := gjson.GetBytes(h.get("/v1/runs/"+thread+"-asker").body, "startedAt").Int()
		await.Until(t, "a patch is newer than the run that asked", func() bool {
			patched := h.must(200, "PATCH", "/v1/runs/"+thread, fmt.Sprintf(`{"metadata":{"at":"%d"}}`, time.Now().UnixNano()))
			return gjson.GetBytes(patched.body, "updatedAt").Int() > began
		})
	}
	h.must(200, "POST", "/v1/runs/busy/events", callResult)
	h.has(h.problem(409, "interrupt_not_pending", "POST", "/v1/runs", resumeIn("busy", approved)), "byRunId", `"busy"`)
	h.must(200, "POST", "/v1/runs/busy/events", turnFails)
	h.must(201, "POST", "/v1/runs", resumeIn("busy", approved))

	h.must(201, "POST", "/v1/runs", resumeIn("idle", approved))
	h.must(422, "POST", "/v1/runs/idle/events", largeRefund)
	h.must(200, "POST", "/v1/runs/idle/events", callResult)
	h.has(h.get("/v1/threads/idle"), "interrupts.0.toolCall.arguments", `"{\"euros\":5}"`)
	for _, path := range []string{"/v1/runs/idle-asker", "/v1/runs/idle"} {
		h.has(h.problem(409, "run_active", "DELETE", path, ""), "activeRunId", `"idle"`)
	}
}
