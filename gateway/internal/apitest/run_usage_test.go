package apitest

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestUsageIncludesChildren(t *testing.T) {
	t.Parallel()
	root := event.NewAccessKey()
	h := serve(t, pricedNode(t), secured(root))
	as := []string{"Authorization", "Bearer " + root.Text(), "Run-Epoch", "1"}
	spend := func(path string, tokens int) {
		h.must(200, "POST", path+"/events", records(fmt.Sprintf(`{"usage":[{"model":"priced","inputTokens":%d}]}`, tokens)), as...)
	}
	child := func(caller, key string, tokens int) (path string) {
		made := decodeResponse[struct{ Calls []struct{ RunID string } }](t, h.must(200, "POST", caller+"/calls", `{"calls":[{"key":"`+key+`"}]}`, as...))
		path = "/v1/runs/" + url.PathEscape(made.Calls[0].RunID)
		h.must(200, "POST", path+"/lease", `{"holder":"h","leaseMs":600000}`, as[:2]...)
		spend(path, tokens)
		return path
	}
	h.must(201, "POST", "/v1/runs", `{"runId":"r","holder":"h","leaseMs":600000}`, as[:2]...)
	spend("/v1/runs/r", 1)
	ended := child("/v1/runs/r", "ended", 10)
	h.must(200, "POST", child(ended, "below", 100)+"/events", `{"type":"RUN_FINISHED"}`, as...)
	h.must(200, "POST", ended+"/events", `{"type":"RUN_ERROR","message":"no"}`, as...)
	child("/v1/runs/r", "open", 1000)

	for grant, want := range map[string][3]uint64{
		`{"may":["read"],"prefix":""}`:       {1, 1111, 110},
		`{"may":["read","write"],"run":"r"}`: {1, 1111, 110},
		`{"may":["read"],"run":"r"}`:         {1, 1, 0},
	} {
		u := decodeResponse[event.RunUsage](t, h.must(200, "GET", "/v1/runs/r/usage", "", "Authorization", "Bearer "+ticketOf(t, root, "["+grant+"]")))
		if got := [3]uint64{u.Own.InputTokens, u.WithChildren.InputTokens, u.EndedChildren.InputTokens}; got != want {
			t.Errorf("%s: %v, want %v", grant, got, want)
		}
		if own, all := u.Cost.Own, u.Cost.WithChildren; own.USD != 0.001 || all.USD != float64(want[1])/1000 || !all.Complete {
			t.Errorf("%s: the costs are %+v and %+v", grant, own, all)
		}
	}

	h.must(200, "POST", child("/v1/runs/r", "local", 0)+"/events", records(`{"usage":[{"model":"local","inputTokens":5}]}`), as...)
	h.has(h.must(200, "GET", "/v1/runs/r/usage", "", as[:2]...),
		"cost", `{"own":{"usd":0.001,"complete":true},"withChildren":{"usd":1.111,"complete":false,"unpricedModels":["local"]}}`)
}
