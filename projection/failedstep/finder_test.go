package failedstep

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

var hidden = event.RunError{Code: "agent_failed", Message: "The agent failed."}

func finderOf(contents ...string) *Finder {
	var f Finder
	for _, content := range contents {
		f.Add([]byte(`{"type":"RAW","source":"runlog.record","event":` + content + `}`))
	}
	return &f
}

func TestStep(t *testing.T) {
	t.Parallel()
	const (
		avatar   = `{"step":"avatar#1","error":"fetch failed"}`
		charge   = `{"step":"charge#1","error":"fetch failed"}`
		inner    = `{"step":"order#1/pay#1/card#1","error":"declined"}`
		middle   = `{"step":"order#1/pay#1","error":"not paid","by":["order#1/pay#1/card#1"]}`
		outer    = `{"step":"order#1","error":"no order","by":["order#1/pay#1"]}`
		model    = `{"step":"model:0a:1b:2c#1","error":"{\"error\":429}"}`
		next     = `{"begin":"next#1"}`
		fetching = `{"failure":{"name":"TypeError","message":"fetch failed"}`
	)
	for name, c := range map[string]struct {
		records []string
		want    Step
	}{
		"one of two with the same text": {[]string{charge, avatar, fetching + `,"by":["charge#1"]}`}, Step{Name: "charge#1", Error: "fetch failed"}},
		"the outermost of several":      {[]string{charge, avatar, fetching + `,"by":["avatar#1","charge#1"]}`}, Step{Name: "avatar#1", Error: "fetch failed"}},
		"an own exception":              {[]string{charge, fetching + `,"by":[]}`}, Step{}},
		"the innermost":                 {[]string{inner, middle, outer, fetching + `,"by":["order#1"]}`}, Step{Name: "order#1/pay#1/card#1", Error: "declined"}},
		"an own exception of a step": {
			[]string{inner, `{"step":"order#1","error":"declined"}`, fetching + `,"by":["order#1"]}`}, Step{Name: "order#1", Error: "declined"},
		},
		"the last attempt of a step": {
			[]string{inner, middle, `{"begin":"order#1/pay#1"}`, `{"step":"order#1/pay#1","error":"late"}`, outer, fetching + `,"by":["order#1"]}`},
			Step{Name: "order#1/pay#1", Error: "late"},
		},
		"a fallback that wraps the first error": {
			[]string{charge, `{"step":"other#1","error":"no","by":["charge#1"]}`, fetching + `,"by":["other#1"]}`}, Step{Name: "other#1", Error: "no"},
		},
		"a step of an earlier run":     {[]string{avatar, fetching + `,"by":["charge#1"]}`}, Step{Name: "charge#1"}},
		"no record, and a quote":       {[]string{charge, next, fetching + `}`}, Step{"charge#1", "fetch failed", true}},
		"no record, and no quote":      {[]string{inner, fetching + `}`}, Step{}},
		"no record, and a model call":  {[]string{model, fetching + `}`}, Step{"model:0a:1b:2c#1", `{"error":429}`, true}},
		"the same, and a further step": {[]string{model, next, fetching + `}`}, Step{}},
		"no exception":                 {[]string{inner, middle, outer}, Step{"order#1/pay#1/card#1", "declined", true}},
		"the same, and a later step":   {[]string{charge, next}, Step{}},
	} {
		if got := finderOf(c.records...).Step(hidden); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
	if got := finderOf(charge).Step(event.RunError{Code: "timeout", Message: "The time is over."}); got != (Step{}) {
		t.Errorf("a timeout has the step %+v", got)
	}
}

func TestManyFailuresKeepTheNamedStep(t *testing.T) {
	t.Parallel()
	var records []string
	for n := range 3 * maxFailures {
		records = append(records, fmt.Sprintf(`{"step":"a#%d","error":%q}`, n, strings.Repeat("é", maxErrorBytes)))
	}
	f := finderOf(append(records, `{"failure":{},"by":["a#1"]}`)...)
	if got := f.Step(hidden); got != (Step{Name: "a#1"}) || f.Size() > maxFailures*(maxErrorBytes+100) {
		t.Errorf("got %+v with %d bytes", got, f.Size())
	}
}

func TestLabel(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"": "", "order#1/charge#12": "order/charge", "a%2Fb%23#1": "a/b#", "chat#1/model:0a1b2c3d:4e5f6a7b#1": "chat/model",
		"tool:c%2F1#1/db#2": "tool:refund/db", "execute:unknown#1": "execute", "crm:read#1": "crm:read", "model:large#1": "model:large",
		"pay:6928cc83-a8c2-8d55-5cbd-007fc8c3f456#1/card#1": "pay/card", "call:look:0a1b2c3d#1": "call:look",
		"%agent:helper:0a1b2c3d4e5f:2:model#1": "%agent:helper:model", "%guardrail:limit:c%2F1#1": "%guardrail:limit:refund",
	} {
		if got := Label(name, func(id string) string { return map[string]string{"c/1": "refund"}[id] }); got != want {
			t.Errorf("%q has the label %q, want %q", name, got, want)
		}
	}
}

// Any writer can store any JSON in a record.
func FuzzFinder(f *testing.F) {
	f.Add(`{"step":"a","error":"e","by":["a/","a",7]}`, `{"failure":{"message":"e"},"by":["a"]}`)
	f.Add(`{"step":"","error":"","by":["/"]}`, `{"failure":7,"by":{}}`)
	f.Fuzz(func(t *testing.T, first, second string) {
		if step := finderOf(first, second).Step(hidden); step.Name == "" && step != (Step{}) {
			t.Errorf("no step has %+v", step)
		}
	})
}
