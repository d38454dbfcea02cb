package apitest

import (
	"fmt"
	"testing"
)

func TestABranchNamesTheRunsAfterDeletedOnes(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, id := range []string{"a", "b", "c", "d", "e", "f"} {
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":"t"}`, id))
		h.append(id, finished())
	}
	check := func(head, want string) {
		t.Helper()
		h.has(h.get("/v1/runs/"+head+"/transcript?scope=branch&messages=9"), "afterDeleted", want)
	}
	check("f", "")
	h.must(204, "DELETE", "/v1/runs/b", "")
	h.must(204, "DELETE", "/v1/runs/e", "")
	// The first read fills the cache, and the others continue the cached branch.
	check("c", `["c"]`)
	check("d", `["c"]`)
	check("f", `["c","f"]`)
	check("f", `["c","f"]`)
	check("a", "")
}
