package steptree

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
)

// noEvents is a run in which only the step "child#1" has a child.
type noEvents struct{}

func (noEvents) Event(event.Offset) ([]byte, error) { return nil, nil }
func (noEvents) HasChild(name string) (bool, error) { return name == "child#1", nil }

// treeOf returns the tree of records that are 100 ms apart. "takeover" stands for a new epoch.
func treeOf(status event.Status, contents ...string) event.StepTree {
	run := event.Run{Status: status, Ended: status != event.StatusRunning, Epoch: 1}
	var records []event.Record
	for i, content := range contents {
		if content == "takeover" {
			run.Epoch++
			continue
		}
		records = append(records, event.Record{Offset: event.Offset(i + 1), Epoch: run.Epoch, Time: event.Time(1000 + 100*i), Raw: []byte(`{"event":` + content + `}`)})
	}
	b := New(run)
	for _, r := range records {
		b.Add(r)
	}
	tree, _ := b.Tree(noEvents{}) // noEvents has no errors
	return tree
}

func TestTree(t *testing.T) {
	got, _ := json.Marshal(treeOf(event.StatusFailed,
		`{"begin":"a%2Fb#1","host":"one"}`, `{"begin":"a%2Fb#1/m#1"}`,
		`{"retry":"a%2Fb#1/m#1","error":"429","until":5,"tookMs":130,"usage":[{"model":"x","inputTokens":3}]}`,
		`{"begin":"a%2Fb#1/m#1"}`, "takeover", `{"begin":"a%2Fb#1","host":"two"}`, `{"begin":"a%2Fb#1/m#1"}`,
		`{"step":"a%2Fb#1/m#1","value":12345678901234567890,"usage":[{"model":"x","inputTokens":4}]}`,
		`{"step":"a%2Fb#1","error":"no","stack":"here"}`, `{"step":"%graph#1","value":1}`, `7`, `{"failure":{"name":"E","message":"no"}}`))
	want := `{"steps":[{"name":"a%2Fb#1","label":"a/b","status":"failed","startedAt":1000,"endedAt":1800,"offset":1,"attempts":[` +
		`{"epoch":1,"host":"one","startedAt":1000},{"epoch":2,"host":"two","startedAt":1500,"endedAt":1800,"error":"no"}],"error":"no","stack":"here"},` +
		`{"name":"a%2Fb#1/m#1","label":"m","parent":"a%2Fb#1","status":"finished","startedAt":1070,"endedAt":1700,"offset":2,"attempts":[` +
		`{"epoch":1,"host":"one","startedAt":1070,"endedAt":1200,"error":"429"},{"epoch":1,"host":"one","startedAt":1300},` +
		`{"epoch":2,"host":"two","startedAt":1600,"endedAt":1700}],"result":"12345678901234567890","resultBytes":20,"usage":[{"inputTokens":7,"model":"x"}]}],` +
		`"failure":{"name":"E","message":"no"},"tail":0}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestStatusWithoutAnOutcome(t *testing.T) {
	for status, want := range map[event.Status]string{
		event.StatusRunning:   "[cutOff waiting waiting waiting running]",
		event.StatusLost:      "[cutOff cutOff cutOff failed cutOff]",
		event.StatusFailed:    "[cutOff cancelled cancelled failed cutOff]",
		event.StatusCancelled: "[cancelled cancelled cancelled cancelled cancelled]",
	} {
		var got []event.StepStatus
		for _, s := range treeOf(status, `{"begin":"old#1"}`, `{"begin":"sleep#1","until":9}`, `{"begin":"child#1"}`, `{"begin":"again#1"}`,
			`{"retry":"again#1","until":9,"error":"429"}`, "takeover", `{"begin":"new#1"}`).Steps {
			got = append(got, s.Status)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("in a %s run: %v, want %s", status, got, want)
		}
	}
}

func TestTokensOfOlderPackagesCountOnce(t *testing.T) {
	const notes = `"notes":[{"usage":{"model":"x","outputTokens":2}}]}`
	steps := treeOf(event.StatusCompleted, `{"begin":"a#1"}`, `{"begin":"a#1/m#1"}`, `{"step":"a#1/m#1",`+notes, `{"step":"a#1",`+notes).Steps
	if got := fmt.Sprintf("%s %s", steps[0].Usage, steps[1].Usage); got != `[] [{"model":"x","outputTokens":2}]` {
		t.Error(got)
	}
}

func TestStepSaysThatItLacksTokens(t *testing.T) {
	const call, counts = `{"modelCall":"1-1","in":"m#1",`, `[{"model":"x","inputTokens":1,"outputTokens":2}]`
	const sent = call + `"pending":[{"model":"x"}]}`
	for _, c := range []struct {
		status  event.Status
		records []string
		want    bool
	}{
		{event.StatusCompleted, []string{sent, call + `"usage":` + counts + `}`}, false},
		{event.StatusFailed, []string{sent, call + `"usage":[]}`}, false},
		{event.StatusRunning, []string{sent}, false},
		{event.StatusRunning, []string{sent, "takeover"}, true},
		{event.StatusLost, []string{sent}, true},
		{event.StatusCancelled, []string{call + `"usage":` + counts + `,"partial":true}`}, true},
		{event.StatusCompleted, []string{call + `"usage":[{"model":"x","inputTokens":1}]}`}, true},
	} {
		if got := treeOf(c.status, append([]string{`{"begin":"m#1"}`}, c.records...)...).Steps[0].TokensIncomplete; got != c.want {
			t.Errorf("%s after %s: %v", c.status, c.records, got)
		}
	}
}

func TestStepNamesTheModelOfAFreeCall(t *testing.T) {
	const call = `{"modelCall":"1-1","in":"m#1",`
	step := treeOf(event.StatusFailed, `{"begin":"m#1"}`, call+`"pending":[{"model":"x"}]}`, call+`"usage":[]}`).Steps[0]
	if len(step.Usage) != 1 || string(step.Usage[0]) != `{"model":"x"}` {
		t.Errorf("the usage is %s", step.Usage)
	}
}

func TestModelCallsCountInTheirStep(t *testing.T) {
	const call = `{"modelCall":"1-1","in":"a#1/m#1",`
	steps := treeOf(event.StatusCompleted, `{"begin":"a#1"}`, `{"begin":"a#1/m#1"}`, call+`"pending":[{"model":"x","inputTokens":5}]}`,
		call+`"usage":[{"model":"x","inputTokens":5,"outputTokens":2}]}`, `{"step":"a#1/m#1"}`, `{"step":"a#1"}`).Steps
	if got := fmt.Sprintf("%s %s", steps[0].Usage, steps[1].Usage); got != `[] [{"inputTokens":5,"model":"x","outputTokens":2}]` {
		t.Error(got)
	}
}

func TestLongRunKeepsItsFailuresAndItsEnd(t *testing.T) {
	contents := []string{`{"begin":"bad#1"}`, `{"step":"bad#1","error":"no"}`, `{"begin":"loop#1"}`}
	const n = 5000
	for i := range n {
		contents = append(contents, fmt.Sprintf(`{"begin":"loop#1/s#%d"}`, i), fmt.Sprintf(`{"step":"loop#1/s#%d","value":1}`, i))
	}
	tree := treeOf(event.StatusRunning, append(contents, `{"begin":"last#1"}`, `{"step":"last#1","value":"`+strings.Repeat("ä", 2000)+`"}`)...)
	last := tree.Steps[len(tree.Steps)-1]
	if len(tree.Steps) != maxSteps || tree.StepsOmitted != n+3-maxSteps || tree.Steps[0].Name != "bad#1" || tree.Steps[1].Name != "loop#1" {
		t.Errorf("%d steps from %s, %d omitted", len(tree.Steps), tree.Steps[0].Name, tree.StepsOmitted)
	}
	if len(*last.Result) != maxTextBytes-1 || !utf8.ValidString(*last.Result) || last.ResultBytes != 4002 {
		t.Errorf("the result has %d of %d bytes", len(*last.Result), last.ResultBytes)
	}
}

// Whatever a writer stores, the tree can be encoded, and each parent comes before its children.
func FuzzTree(f *testing.F) {
	f.Add(`{"begin":"a#1/b#1"}`, `{"begin":"a#1","until":"x"}`, `{"step":"a#1","error":null,"usage":[7,{"model":1}],"notes":{}}`)
	f.Add(`{"begin":"/"}`, `{"cancelled":"/","tookMs":1e99}`, `{"failure":{"stack":"\ud83d"}}`)
	f.Fuzz(func(t *testing.T, a, b, c string) {
		if !json.Valid([]byte(a)) || !json.Valid([]byte(b)) || !json.Valid([]byte(c)) {
			return
		}
		tree, seen := treeOf(event.StatusRunning, a, b, c), map[string]bool{"": true}
		for _, s := range tree.Steps {
			if !seen[s.Parent] || seen[s.Name] {
				t.Errorf("%+v", tree)
			}
			seen[s.Name] = true
		}
		if _, err := json.Marshal(tree); err != nil {
			t.Error(err)
		}
	})
}
