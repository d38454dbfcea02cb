//go:build e2e

package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// callStory is a call with the runs that concern it. In their events, ID stands for the name of the story.
type callStory struct {
	name string
	want []event.CallOutcome // of its calls that have a result
	runs [][]string
}

func callOf(id, tool string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_CHUNK","toolCallId":%q,"toolCallName":%q,"delta":%q}`, id, tool, `{"call":"`+id+`"}`)
}

func resultOf(id, text, metadata string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","toolCallId":%q,"messageId":%q,"content":%q,"metadata":{%s}}`, id, id+text, text, metadata)
}

func interruptWith(fields string) string {
	return `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"about-ID",` + fields + `}]}}`
}

func decisionWith(payload string) string {
	return `{"type":"RUN_STARTED","input":{"messages":[],"resume":[{"interruptId":"about-ID","status":"resolved","payload":` + payload + `}]}}`
}

func callStories() []callStory {
	const (
		succeeded, failed, denied, interrupted = event.CallSucceeded, event.CallFailed, event.CallDenied, event.CallInterrupted

		fails   = `{"type":"RUN_ERROR","message":"the model is down"}` // reopens the interrupt
		cancels = `{"type":"RUN_STARTED","input":{"messages":[],"resume":[{"interruptId":"about-ID","status":"cancelled"}]}}`
		review  = `{"action_requests":[{"name":"refund","args":{"call":"ID"}},{"name":"refund","args":{"call":"ID-b"}}],"review_configs":[]}`

		callMessage = `{"id":"ID","role":"assistant","toolCalls":[{"id":"ID","type":"function","function":{"name":"refund","arguments":"{\"call\":\"ID\"}"}}]}`
		snapshot    = `{"type":"MESSAGES_SNAPSHOT","messages":[` + callMessage + `,{"id":"IDdeclined","role":"tool","toolCallId":"ID","content":"declined"}]}`
	)
	refund, approves, denies := callOf("ID", "refund"), decisionWith(`{"approved":true}`), decisionWith(`{"approved":false}`)
	edits := decisionWith(`{"type":"edit","edited_action":{"name":"weather","args":{}}}`)
	approvesWithHistory := strings.Replace(approves, "[]", `[`+callMessage+
		`,{"id":"IDdenied","role":"tool","toolCallId":"ID","content":"denied","metadata":{"denied":true}}]`, 1)
	raises := []string{refund, interruptWith(`"reason":"tool_approval","toolCallId":"ID"`)}
	raisesForInput := []string{refund, interruptWith(`"reason":"input_required","toolCallId":"ID"`)}
	labelled := []string{refund, interruptWith(`"reason":"approval","toolCallId":"ID"`)}
	paid, unmarked := resultOf("ID", "paid", ""), resultOf("ID", "no", "")
	denial, failure := resultOf("ID", "denied", `"denied":true`), resultOf("ID", "declined", `"failed":true`)
	cutOff := resultOf("ID", `{"status":"interrupted","reason":"host_lost"}`, `"interrupted":true`)
	notAnswered := resultOf("ID", `{"status":"interrupted","reason":"not_answered"}`, `"interrupted":true`)
	withheld := resultOf("ID", `{"status":"withheld","detail":"The tool has finished, but its result is withheld."}`, `"failed":true`)
	story := func(name string, want event.CallOutcome, runs ...[]string) callStory {
		return callStory{name, []event.CallOutcome{want}, runs}
	}
	run := func(events ...string) []string { return events }
	return []callStory{
		story("plain", succeeded, run(refund, paid)),
		story("broken", failed, run(refund, failure)),
		story("lost", interrupted, run(refund, cutOff)),
		story("lost-without-mark", interrupted, run(refund, strings.Replace(cutOff, `"interrupted":true`, "", 1))),
		story("snapshot-without-mark", failed, run(refund, failure, snapshot)),
		story("late-snapshot-without-mark", failed, raises, run(approves, failure, snapshot)),
		story("withheld", succeeded, raises, run(approves, withheld)),
		story("approved", succeeded, raises, run(approves, paid)),
		story("approved-and-broken", failed, raises, run(approves, failure)),
		story("approved-and-lost", interrupted, raises, run(approves, cutOff)),
		story("marked", denied, raises, run(denies, denial)),
		story("unmarked", denied, raises, run(denies, unmarked)),
		story("denied-with-error", denied, raises, run(denies, failure)),
		story("streamed-again", denied, raises, run(denies, refund, unmarked)),
		story("cancelled", denied, raises, run(cancels, unmarked)),
		story("closed-later", denied, raises, run(denies), run(unmarked)),
		story("made-anew", succeeded, raises, run(denies), run(refund, paid)),
		story("ignored", denied, raises, run(notAnswered)),
		story("paid-then-denied", succeeded, raises, run(approves, paid, fails), run(denies, denial)),
		story("denied-then-paid", succeeded, raises, run(denies, unmarked, fails), run(approves, paid)),
		story("denial-corrected", succeeded, raises, run(denies, denial, fails), run(approvesWithHistory, strings.Replace(paid, "IDpaid", "IDdenied", 1))),
		story("approved-then-denied", interrupted, raises, run(approves, fails), run(denies, denial)),
		story("input", succeeded, raisesForInput, run(denies, unmarked)),
		story("input-ignored", interrupted, raisesForInput, run(notAnswered)),
		story("labelled", succeeded, labelled, run(denies, unmarked)),
		story("labelled-ignored", denied, labelled, run(notAnswered)),
		story("id-returns", succeeded, raises, run(callOf("ID", "weather"), paid)),
		story("edited", succeeded, raises, run(edits, callOf("ID", "weather"), paid)),
		story("edited-then-denied", interrupted, raises, run(edits, callOf("ID", "weather"), fails), run(denies, refund, denial)),
		{"reviewed", []event.CallOutcome{succeeded, denied}, [][]string{
			{refund, callOf("ID-b", "refund"), interruptWith(`"reason":"input_required","message":` + strconv.Quote(review))},
			{decisionWith(`{"decisions":[{"type":"approve"},{"type":"reject"}]}`), paid, resultOf("ID-b", "no", "")},
		}},
		{"open", nil, [][]string{{refund}}},
		{"waiting", nil, [][]string{raises}},
	}
}

// TestOutcomesOfFinishedCalls compares the manual's view with the node, on a thread that has each outcome.
func TestOutcomesOfFinishedCalls(t *testing.T) {
	t.Parallel()
	duckdb, dir := program(t, "duckdb"), t.TempDir()
	c := newCluster(t, 1, "--archive", dir).restart()
	var ids []event.RunID
	var wantOutcomes []event.CallOutcome
	for _, story := range callStories() {
		for i, events := range story.runs {
			events = strings.Split(strings.ReplaceAll(strings.Join(events, "\n"), "ID", story.name), "\n")
			ids = append(ids, c.write(client.NewRun{RunID: event.RunID(fmt.Sprint(story.name, "-", i)), ThreadID: "shop"}, events...))
		}
		wantOutcomes = append(wantOutcomes, story.want...)
	}
	calls := must(c.Client.Tools(t.Context(), ids[len(ids)-1], client.View{Scope: event.ScopeThread}))(t).ToolCalls
	calls = slices.DeleteFunc(calls, func(call client.ToolCall) bool { return call.ResultOffset == nil })
	if !slices.EqualFunc(calls, wantOutcomes, func(call client.ToolCall, want event.CallOutcome) bool { return call.Outcome == want }) {
		t.Fatalf("the node has the calls %+v, want the outcomes %v", calls, wantOutcomes)
	}
	slices.SortFunc(calls, func(a, b client.ToolCall) int { return strings.Compare(a.Arguments, b.Arguments) })
	var want [][]any
	for _, call := range calls {
		want = append(want, []any{call.Arguments, call.Name, call.ResultText(), call.Outcome})
	}
	c.archiveAll(len(ids))
	db := database{duckdb, filepath.Join(dir, must(c.Client.Cluster(t.Context()))(t).ClusterID), viewsWithFinishedCalls(t)}
	const query = "SELECT arguments, name, result, outcome FROM finished_calls ORDER BY arguments"
	db.expect(t, query, want)

	// After an upgrade, the files of older versions are beside the new ones. DuckDB takes the columns from the first file.
	for _, day := range []string{"1999-01-01", "2999-01-01"} {
		folder := filepath.Join(db.dir, "tables/tool_calls/day="+day)
		check(t, os.Mkdir(folder, 0o700))
		must(db.query(t.Context(), `COPY (SELECT 'old' AS run_id, 'old' AS thread_id, position, tool_call_id, name, status, arguments, result,
			started_at, ended_at, result_at FROM tool_calls LIMIT 1) TO '`+folder+`/old.parquet'`))(t)
		db.expect(t, "FROM tool_calls WHERE run_id = 'old'", [][]any{{"old"}})
		db.expect(t, query, want)
		check(t, os.RemoveAll(folder))
	}
}
