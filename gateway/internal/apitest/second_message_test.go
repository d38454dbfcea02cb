package apitest

import (
	"fmt"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
)

const withMessage = `"threadId":"t","input":{"messages":[{"id":"m","role":"user","content":"Hello?"}]}`

// isQueued creates a run in the thread t, and reports whether it waits for that thread.
func (h *harness) isQueued(fields string, headers ...string) bool {
	h.t.Helper()
	id := h.must(201, "POST", "/v1/runs", "{"+fields+"}", headers...).json(h.t, "runId").(string)
	wait := h.node.run(event.RunID(id)).Wait
	return wait != nil && wait.For == event.WaitThread
}

func TestSecondMessageWaitsByDefault(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]bool{
		withMessage + `,"agent":"a"`:               true,
		withMessage + `,"takeoverMs":60000`:        true,
		withMessage + `,"keepWaiting":true`:        true,
		withMessage + `,"keepWaiting":false`:       true,
		withMessage + `,"agent":"a","onBusy":null`: true,

		withMessage:                   false,
		withMessage + `,"agent":null`: false,
		withMessage + `,"agent":"a","onBusy":"allow"`:        false,
		withMessage + `,"takeoverMs":60000,"holder":"h"`:     false,
		withMessage + `,"agent":"a","newBranch":true`:        false,
		withMessage + `,"agent":"a","parentRunId":"first"`:   false,
		withMessage + `,"agent":"a","startAt":1`:             false,
		`"threadId":"t","agent":"a","input":{"messages":[]}`: false,
		`"threadId":"t","agent":"a","input":{"order":7}`:     false,
	} {
		h := start(t)
		h.must(201, "POST", "/v1/runs", `{"runId":"first","threadId":"t"}`)
		if got := h.isQueued(fields); got != want {
			t.Errorf("%s: queued is %v", fields, got)
		}
	}
}

func TestSecondMessageFollowsItsTicket(t *testing.T) {
	t.Parallel()
	for runs, want := range map[string]bool{`{"agent":"a"}`: true, `{"agent":"a","onBusy":"allow"}`: false} {
		root := accesskey.New()
		h := start(t, secured(root))
		page := bearer(ticketOf(t, root, `[{"may":["create"],"thread":"t","runs":`+runs+`}]`))
		if first, second := h.isQueued(withMessage, page...), h.isQueued(withMessage, page...); first || second != want {
			t.Errorf("%s: queued is %v, and then %v", runs, first, second)
		}
	}
}

func TestRunThatWaitsForItsStartBlocksOnlyIfItWasEnqueued(t *testing.T) {
	t.Parallel()
	tomorrow := time.Now().Add(24 * time.Hour)
	reminder := fmt.Sprintf(`{"runId":"reminder","threadId":"t","startAt":%d`, tomorrow.UnixMilli())
	message := func(id string) string { return withMessage + `,"keepWaiting":true,"runId":"` + id + `"` }

	h := start(t)
	h.must(201, "POST", "/v1/runs", reminder+`,"onBusy":"enqueue"}`)
	if !h.isQueued(message("a")) {
		t.Error("a message has passed an enqueued run")
	}

	h = start(t)
	h.must(201, "POST", "/v1/runs", reminder+"}")
	if h.isQueued(message("a")) || !h.isQueued(message("b")) || !h.isQueued(message("c")) {
		t.Fatal("only the later messages must wait")
	}
	h.append("a", finished())
	h.has(h.get("/v1/runs/b"), "wait.for", `"host"`)

	// From its start on, it is an older open run like any other.
	h.node.skip(tomorrow.Sub(time.UnixMilli(int64(h.node.Clock().Now))) + time.Minute)
	h.node.commit(command.StartRun{Run: "reminder"})
	h.append("b", finished())
	h.has(h.get("/v1/runs/c"), "wait.for", `"thread"`)
	h.append("reminder", finished())
	h.has(h.get("/v1/runs/c"), "wait.for", `"host"`)
}
