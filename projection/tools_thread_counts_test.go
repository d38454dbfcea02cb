package projection

import (
	"fmt"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
)

// A thread's summary has the calls of its tool history, also if a retry has removed some.
func TestCountsAfterARetry(t *testing.T) {
	call := func(id string) string {
		return `{"type":"TOOL_CALL_CHUNK","toolCallId":"` + id + `","toolCallName":"pay","delta":"{}"}`
	}
	result := func(id string, failed bool) string {
		return fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"%[1]s-result","toolCallId":%[1]q,"content":"","metadata":{"failed":%v}}`, id, failed)
	}
	retry := func(note string) string { return `{"type":"RUN_STARTED","metadata":{"runlog.retry":{` + note + `}}}` }
	const fails, fromStep = `{"type":"RUN_ERROR","message":"m"}`, `"from":"model#1","calls":["c"]`
	for name, c := range map[string]struct {
		runs     [2][]string
		ofThread CallCounts
		ofFirst  CallCounts
	}{
		"the tool again":       {[2][]string{{call("c"), result("c", true), fails}, {retry(""), result("c", false)}}, CallCounts{1, 0}, CallCounts{1, 0}},
		"an unfinished call":   {[2][]string{{call("c"), fails}, {retry(`"calls":["c"]`), call("d"), result("d", true)}}, CallCounts{1, 1}, CallCounts{1, 0}},
		"from before an error": {[2][]string{{call("c"), result("c", true), fails}, {retry(fromStep), call("c"), result("c", false)}}, CallCounts{1, 0}, CallCounts{1, 1}},
		"from before a call":   {[2][]string{{call("c"), result("c", false), fails}, {retry(fromStep)}}, CallCounts{}, CallCounts{1, 0}},
	} {
		var calls ThreadCalls
		var summary ThreadSummary
		history := New(KindTools)
		for n, events := range c.runs {
			id, tally := event.RunID(fmt.Sprint(n)), tallyOf(events...)
			stored, err := new(CountsDecoder).Decode(tally.EncodeCounts())
			if err != nil {
				t.Fatal(err)
			}
			calls.Add(id, stored)
			summary = summary.With(stored.WithSummary(&tally.RunSummary))
			BeginRun(history, id)
			for _, raw := range events {
				history.Apply(event.Record{Raw: []byte(raw)})
			}
		}
		listed := gjson.ParseBytes(history.AppendJSON(nil))
		inHistory := CallCounts{listed.Get("#").Uint(), listed.Get(`#(outcome=="failed")#|#`).Uint()}
		ofFirst, _ := calls.OfRun("0")
		if !summary.NeedsCounts() || calls.OfThread() != c.ofThread || inHistory != c.ofThread || ofFirst != c.ofFirst {
			t.Errorf("%s: thread %v, history %v, first run %v, needs counts: %v", name, calls.OfThread(), inHistory, ofFirst, summary.NeedsCounts())
		}
	}
}

func TestListOfRejectionsDeniesAnApproval(t *testing.T) {
	history := New(KindTools)
	for n, events := range [][]string{{
		`{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay","delta":"{}"}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"tool_approval","toolCallId":"c"}]}}`,
	}, {
		`{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q","status":"resolved","payload":{"decisions":[{"type":"reject"}]}}]}}`,
		`{"type":"TOOL_CALL_RESULT","messageId":"m","toolCallId":"c","content":"Not done."}`,
	}} {
		BeginRun(history, event.RunID(fmt.Sprint(n)))
		for _, raw := range events {
			history.Apply(event.Record{Raw: []byte(raw)})
		}
	}
	if !HasDeniedCall(history) {
		t.Errorf("%s", history.AppendJSON(nil))
	}
}
