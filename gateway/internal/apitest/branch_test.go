package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/accesskey"
)

// branchResponse is the transcript of a branch.
type branchResponse struct {
	Messages     []struct{ ID string }
	RunIDs       []string
	MissingRunID string
}

func TestBranches(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, run := range [][2]string{
		{"a", ""}, {"b", ""}, {"b2", `,"parentRunId":"a"`}, {"c", ""}, {"fresh", `,"newBranch":true`}, {"d", ""},
		{"e", `,"parentRunId":"b"`}, {"orphan", `,"parentRunId":"elsewhere"`}, {"f", ""},
		{"loop1", `,"parentRunId":"loop2"`}, {"loop2", ""},
	} {
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":"t"%s}`, run[0], run[1]))
		h.append(run[0], said(run[0], "text"), finished())
	}
	check := func(path, messages, runs, missing string) {
		t.Helper()
		got := decodeResponse[branchResponse](t, h.must(200, "GET", path, ""))
		var ids []string
		for _, m := range got.Messages {
			ids = append(ids, m.ID)
		}
		if strings.Join(ids, " ") != messages || strings.Join(got.RunIDs, " ") != runs || got.MissingRunID != missing {
			t.Errorf("%s: %+v, want messages %q, runs %q, missing %q", path, got, messages, runs, missing)
		}
	}
	branch := func(run, runs, missing string) {
		t.Helper()
		check("/v1/runs/"+run+"/transcript?scope=branch", runs, runs, missing)
	}
	branch("a", "a", "")
	branch("b", "a b", "")
	branch("c", "a b2 c", "")
	branch("fresh", "fresh", "")
	branch("d", "fresh d", "")
	branch("e", "a b e", "")
	branch("f", "orphan f", "elsewhere")
	branch("loop2", "loop1 loop2", "loop2")
	check("/v1/runs/c/transcript?scope=branch&at=1", "a b2", "a b2 c", "")
	check("/v1/runs/c/transcript?scope=thread", "a b b2 c", "", "")
	check("/v1/threads/t/transcript?head=c", "c", "", "")
	check("/v1/threads/t/transcript?head=fresh", "fresh", "", "fresh")
	if r := h.get("/v1/runs/c/events?join=snapshot&scope=branch", "Accept", "text/event-stream"); !strings.Contains(string(r.body), `"id":"b2"`) || strings.Contains(string(r.body), `"id":"b"`) {
		t.Errorf("a client that joins a branch: %s", r)
	}
	h.problem(416, "offset_out_of_range", "GET", "/v1/runs/c/transcript?scope=branch&at=99", "")

	h.must(204, "DELETE", "/v1/runs/b", "")
	branch("e", "e", "b")
	h.must(204, "DELETE", "/v1/runs/b2", "")
	branch("c", "a c", "") // as with scope=thread, a deleted run is not part of the order
	h.must(400, "POST", "/v1/runs", `{"threadId":"t","newBranch":true,"parentRunId":"a"}`)
}

func TestTheStateCountsDeletedRunsOfItsBranch(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, run := range [][2]string{
		{"a", ""}, {"b", ""}, {"c", ""}, {"d", ""}, {"d2", `,"parentRunId":"b"`}, {"e", ""}, {"fresh", `,"newBranch":true`}, {"f", ""}, {"g", ""},
	} {
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":"t"%s}`, run[0], run[1]))
		h.append(run[0], finished())
	}
	check := func(deletedRuns map[string]string) {
		t.Helper()
		for run, want := range deletedRuns {
			h.has(h.get("/v1/runs/"+run+"/state?scope=branch"), "deletedRuns", want, "missingRunId", "")
		}
	}
	h.must(204, "DELETE", "/v1/runs/g", "")
	h.must(204, "DELETE", "/v1/runs/c", "")
	check(map[string]string{"a": "", "b": "", "d": "1", "d2": "", "e": "", "f": ""})
	h.must(204, "DELETE", "/v1/runs/a", "")
	check(map[string]string{"b": "1", "d": "2", "e": "1", "fresh": "", "f": ""})
	h.has(h.get("/v1/runs/d/state?scope=run"), "deletedRuns", "")
	// Hosts read the transcript, and go on without the deleted turns.
	h.has(h.get("/v1/runs/d/transcript?scope=branch"), "runIds", `["b","d"]`, "deletedRuns", "", "missingRunId", "")
}

func TestATicketBeginsAndReadsABranch(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	with := func(grants string) []string { return []string{"Authorization", "Bearer " + ticketOf(t, root, grants)} }
	user := with(`[{"may":["read","create"],"thread":"t"}]`)
	h.must(201, "POST", "/v1/runs", `{"threadId":"t"}`, user...)
	r := h.must(201, "POST", "/v1/runs", `{"threadId":"t","newBranch":true}`, user...)
	id := r.json(t, "runId").(string)
	if r.json(t, "parentRunId") != id {
		t.Errorf("the run is not its own parent: %s", r)
	}
	path := "/v1/runs/" + id + "/transcript?scope=branch"
	if got := decodeResponse[branchResponse](t, h.must(200, "GET", path, "", user...)); len(got.RunIDs) != 1 {
		t.Errorf("the new branch: %+v", got)
	}
	onlyRun := with(`[{"may":["read"],"run":"` + id + `"}]`)
	h.must(403, "GET", path, "", onlyRun...)
	h.must(403, "GET", "/v1/runs/"+id+"/events?join=snapshot&scope=branch", "", append(onlyRun, "Accept", "text/event-stream")...)
}
