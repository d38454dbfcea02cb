package apitest

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
)

func TestUsageIncludesChildren(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := serve(t, pricedNode(t), secured(root))
	as := []string{"Authorization", "Bearer " + root.Text(), "Run-Epoch", "1"}
	spend := func(path string, tokens int) {
		h.must(200, "POST", path+"/events", records(fmt.Sprintf(`{"modelCall":"1-1","usage":[{"model":"priced","inputTokens":%d,"outputTokens":0}]}`, tokens)), as...)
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

	h.must(200, "POST", child("/v1/runs/r", "local", 1)+"/events", records(`{"modelCall":"1-2","usage":[{"model":"local","inputTokens":5}]}`), as...)
	const noCounts = `{"model":"local","reason":"no_counts","detail":"outputTokens"}`
	h.has(h.must(200, "GET", "/v1/runs/r/usage", "", as[:2]...),
		"own.complete", "true", "endedChildren.complete", "true", "withChildren.complete", "false", "withChildren.gaps", "["+noCounts+"]",
		"cost.own", `{"usd":0.001,"complete":true}`, "cost.withChildren.usd", "1.112", "cost.withChildren.unpricedModels", `["local"]`,
		"cost.withChildren.gaps", "["+noCounts+`,{"model":"local","reason":"no_price"}]`)
}

func TestTokensSayWhatTheyLackWithoutPrices(t *testing.T) {
	t.Parallel()
	h := serve(t, newNode(t, event.LevelCurrent))
	const counted = `{"modelCall":"1","usage":[{"provider":"p.chat","model":"m","inputTokens":5,"outputTokens":1}]}`
	const sent = `{"modelCall":"2","pending":[{"provider":"p.chat","model":"m","inputTokens":7}]}`
	h.must(200, "POST", "/v1/runs/a:r/events", turnIn("a:t", "", records(counted, sent)+`{"type":"RUN_ERROR","message":"cut"}`))
	h.must(200, "POST", "/v1/runs/b:r/events", turnIn("b:t", "", records(counted)+`{"type":"RUN_FINISHED"}`))

	const gaps = `"complete":false,"gaps":[{"model":"p/m","reason":"unfinished"}]}`
	h.has(h.get("/v1/runs/a:r/usage"), "own", `{"inputTokens":12,"outputTokens":1,"cachedInputTokens":0,`+gaps)
	h.has(h.get("/v1/stats?since=0&by=tenant&interval=day"), "tokens", `{"inputTokens":17,"outputTokens":2,"cachedInputTokens":0,`+gaps,
		"usage.0.tokensIncomplete", "true", "groups.#(tokensIncomplete==true)#.value", `["a"]`, "intervals.#(tokensIncomplete==true)#|#", "1")
	h.has(h.get("/v1/runs?summary=true"), "runs.#(summary.tokensIncomplete==true)#.runId", `["a:r"]`)
	h.has(h.get("/v1/threads?summary=true"), "threads.#(summary.tokensIncomplete==true)#.threadId", `["a:t"]`)
}
