package apitest

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog"
)

const (
	deleteFamily = "/v1/threads/t?cancel=true&children=true"
	callAndDefer = `{"calls":[{"key":"x"},{"key":"save","agent":"save","defer":{}}]}`
)

var childX = childrun.CallOf("x").Thread("t")

// busyFamily gives the thread t an open run and a queued one. The open run and its child each have a child and a deferred child.
func (h *harness) busyFamily() {
	h.t.Helper()
	h.enqueue("a", "t", "")
	h.host(200, 1, h.claimOne("")+"/calls", callAndDefer)
	h.host(200, 1, h.claimOne("")+"/calls", callAndDefer)
	h.enqueue("b", "t", enqueue)
}

func (h *harness) threadIDs() (ids []event.ThreadID) {
	h.t.Helper()
	threads, _, err := h.node.Threads(h.t.Context(), "", 100, "")
	if err != nil {
		h.t.Fatal(err)
	}
	for _, thread := range threads {
		ids = append(ids, thread.ThreadID)
	}
	slices.Sort(ids)
	return ids
}

func (h *harness) threadsAre(want ...event.ThreadID) {
	h.t.Helper()
	if got := h.threadIDs(); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		h.t.Errorf("the threads are %v, want %v", got, want)
	}
}

// The node fails after each command in turn.
func TestRepeatedDeletionFinishesTheWork(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for commands, done := int64(0), false; !done; commands++ {
		h := start(t)
		h.busyFamily()
		h.must(202, "POST", "/v1/runs/a/cancel", `{"withinMs":60000}`)
		var sent atomic.Int64
		h.node.disturb = func(command.Command) (bool, error) {
			if sent.Add(1) > commands {
				return false, raftlog.ErrUnavailable
			}
			return false, nil
		}
		done = h.do("DELETE", deleteFamily, "").status == 204
		h.node.disturb = nil
		left := h.threadIDs()
		for _, id := range left {
			if done || id != "t" && !slices.Contains(left, childrun.CallerThread(id)) {
				t.Fatalf("after %d commands, these threads are left: %v", commands, left)
			}
		}
		h.has(h.claim(`,"agent":"save"`), "runs", "[]")
		h.has(h.claim(""), "runs", "[]") // the queued run never gets its turn
		h.must(204, "DELETE", deleteFamily, "")
		h.threadsAre()
	}
}

func TestDeletionFindsLateChildren(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	h.claim("")
	var called atomic.Bool
	h.node.disturb = func(command.Command) (bool, error) {
		if !called.Swap(true) {
			h.host(200, 1, "a/calls", callAndDefer)
		}
		return false, nil
	}
	h.must(204, "DELETE", deleteFamily, "")
	h.threadsAre()
}

func TestDeletionTakesOnlyDescendants(t *testing.T) {
	t.Parallel()
	h := start(t)
	var others []event.ThreadID
	for run, thread := range map[string]event.ThreadID{
		"r1": "t2", "r2": "t/notes", "r3": "t/0123456789abcdef", "t/aaaaaaaaaaaaaaaa": "t/aaaaaaaaaaaaaaaa", "r4": childX + "/notes",
	} {
		h.enqueue(run, string(thread), "")
		h.host(200, 1, h.claimOne("")+"/calls", `{"calls":[{"key":"x","agent":"other"}]}`)
		others = append(others, thread, childrun.CallOf("x").Thread(thread))
	}
	h.busyFamily()
	for _, caller := range []string{childOf("t", "x"), "a"} { // the grandchildren lose all runs above them
		h.end(caller, finished())
		h.must(204, "DELETE", "/v1/runs/"+caller, "")
	}
	h.must(204, "DELETE", deleteFamily, "")
	h.threadsAre(others...)
	h.shows("r3", "status", `"running"`)
}

func TestEachOptionOfADeletionAlone(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.busyFamily()
	all := h.threadIDs()
	h.problem(409, "run_active", "DELETE", "/v1/threads/t?children=false", "")
	h.must(400, "DELETE", "/v1/threads/t?cancel=yes", "")
	status := make(chan int, 1)
	go func() { status <- h.do("DELETE", "/v1/threads/t?cancel=true&children=false", "").status }()
	await.Until(t, "the cancel", func() bool { return decodeResponse[event.Run](t, h.get("/v1/runs/a")).CancelRequested })
	h.has(h.claim(`,"agent":"save"`), "runs", "[]") // it waits for the host's work
	h.end("a", `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`)
	if got := <-status; got != 204 {
		t.Fatalf("the deletion has the status %d", got)
	}
	h.claimOne("save")
	h.problem(409, "run_active", "DELETE", "/v1/threads/t?children=true", "")
	h.threadsAre(all[1:]...)

	h = withInterruptedChild(t)
	h.must(202, "POST", "/v1/runs/a/cancel", "{}")
	h.must(204, "DELETE", "/v1/threads/t?children=true", "")
	h.threadsAre()
}

func TestDeletionChecksAllGrantsFirst(t *testing.T) {
	t.Parallel()
	open, root := start(t), accesskey.New()
	open.busyFamily()
	h, before := serve(t, open.node, secured(root)), len(open.node.proposed)
	const ofThread = `{"may":["delete","create","write"],"thread":"t"}`
	for _, grants := range []string{
		ofThread,
		ofThread + `,{"may":["create","write"],"prefix":"t/"}`,
		ofThread + `,{"may":["delete","create"],"prefix":"t/"}`,
		`{"may":["delete"],"thread":"t"},{"may":["delete","create","write"],"prefix":"t/"}`,
	} {
		h.problem(403, "forbidden", "DELETE", deleteFamily, "", "Authorization", "Bearer "+ticketOf(t, root, "["+grants+"]"))
	}
	if sent := h.node.proposed[before:]; len(sent) > 0 {
		t.Errorf("rejected requests have sent %v", sent)
	}
	h.must(204, "DELETE", deleteFamily, "", "Authorization", "Bearer "+ticketOf(t, root, "["+ofThread+`,{"may":["delete","create","write"],"prefix":"t/"}]`))
	h.threadsAre()
}
