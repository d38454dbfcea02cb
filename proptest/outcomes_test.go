package proptest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/prompt"
	"github.com/runlog/runlog/proptest/conversation"
)

// TestOutcomesAreWhatHappened compares the tool history, the statistics and the prompt of a thread with what its calls have done.
func TestOutcomesAreWhatHappened(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		written := conversation.TroubledThreads.Draw(t, "thread").Write()
		thread := eventsOf(written)
		tools := foldThread(projection.KindTools, thread)
		prompt := prompt.Packing{MaxChars: math.MaxInt32, Format: prompt.EnvelopeAGUI, NamesWaitingCalls: true}.
			ForPrompt(foldOf(projection.KindTranscript, thread), nil)
		err := cmp.Or(
			deniesNoEffect(tools, written),
			equal("outcomes of the tool history", outcomesOf(callsIn(tools)), outcomesOf(written.Calls)),
			countsOutcomesOf(written.Calls, statisticsOf(thread).Tools),
			countsOutcomesOf(written.Calls, settledApart(talliesOf(thread)).Tools),
			namesWaitingCalls(tools, prompt.Messages),
		)
		if err != nil {
			t.Fatalf("%v\n%s", err, linesOf(slices.Concat(thread...)))
		}
	})
}

// deniesNoEffect checks that no call is said to be denied or waiting after its tool has begun, and that only such a call succeeds.
func deniesNoEffect(tools []gjson.Result, written conversation.WrittenThread) error {
	for i, call := range callsIn(tools) {
		saysNotRun := call.Outcome == event.CallDenied || call.Outcome == event.CallWaiting
		saysRun := call.Outcome == event.CallSucceeded || call.Outcome == event.CallFailed
		if hasRun := slices.Contains(written.Executed, i); hasRun && saysNotRun || !hasRun && saysRun {
			return fmt.Errorf("the call %+v has the wrong outcome", call)
		}
	}
	return nil
}

func outcomesOf(calls []conversation.MadeCall) (outcomes []string) {
	for _, call := range calls {
		outcomes = append(outcomes, fmt.Sprint(call.Name, " of run ", call.Run, ": ", call.Outcome))
	}
	return outcomes
}

// statisticsOf counts the calls of a thread from the stored tallies of its runs.
func statisticsOf(thread [][]event.Event) event.Stats {
	stats := projection.NewStatistics()
	stats.AddCalls(talliesOf(thread))
	return stats.Stats()
}

// settledApart is statisticsOf as a node computes it: each settled run alone, and then the others.
func settledApart(tallies []projection.ThreadTally) event.Stats {
	stats := projection.NewStatistics()
	for n, run := range tallies {
		if run.IsSettled() {
			stats.AddCalls([]projection.ThreadTally{run})
			tallies[n] = projection.ThreadTally{Settled: run.AppendSettledCalls(nil)}
		} else {
			tallies[n].Tally = run.CloneCalls()
		}
	}
	stats.AddCalls(tallies)
	return stats.Stats()
}

func talliesOf(thread [][]event.Event) (tallies []projection.ThreadTally) {
	for n, run := range thread {
		whole := projection.NewWholeRun(uint64(n+1), math.MaxInt)
		for _, e := range run {
			whole.Apply(event.Record{Raw: e.Raw})
		}
		counts, err := new(projection.CountsDecoder).Decode(whole.Tally().EncodeCounts())
		if err != nil {
			panic(err)
		}
		tallies = append(tallies, projection.ThreadTally{Tally: counts, Counted: true})
	}
	return tallies
}

// countsOutcomesOf checks that the entries of some statistics add up to the calls.
func countsOutcomesOf(calls []conversation.MadeCall, tools []event.ToolStats) error {
	got, want := map[string]uint64{}, map[string]uint64{}
	for _, call := range calls {
		want[call.Name]++
		if call.Outcome == event.CallFailed || call.Outcome == event.CallInterrupted || call.Outcome == event.CallDenied {
			want[call.Name+" "+string(call.Outcome)]++
		}
	}
	for _, tool := range tools {
		got[tool.Name] += tool.Calls
		got[tool.Name+" failed"] += tool.Failed
		got[tool.Name+" interrupted"] += tool.Interrupted
		got[tool.Name+" denied"] += tool.Denied
	}
	if maps.DeleteFunc(got, func(_ string, n uint64) bool { return n == 0 }); !maps.Equal(got, want) {
		return fmt.Errorf("the statistics count %v, want %v", got, want)
	}
	return nil
}

// namesWaitingCalls checks that a prompt says of exactly the waiting calls that they wait, and warns of the others without a result.
func namesWaitingCalls(tools []gjson.Result, prompt []json.RawMessage) error {
	told := map[string]string{}
	for _, m := range prompt {
		told[gjson.GetBytes(m, "toolCallId").Str] = gjson.GetBytes(m, "content").Str
	}
	for _, call := range tools {
		text, waits := told[call.Get("toolCallId").Str], call.Get("outcome").Str == string(event.CallWaiting)
		lacksWarning := !waits && !call.Get("resultOffset").Exists() && !strings.Contains(text, "may have taken effect")
		if waits != strings.Contains(text, "waits for a person's decision") || lacksWarning {
			return fmt.Errorf("of the call %s, the prompt says %q", call.Raw, text)
		}
	}
	return nil
}

// TestNodesServeOutcomes checks what a cluster says about the calls of a thread: in the statistics of any of its runs, beside
// each interrupt, and to the readers of one run.
func TestNodesServeOutcomes(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		thread := conversation.TroubledThreads.Draw(rt, "thread").Write()
		customers := rapid.SliceOfN(rapid.SampledFrom([]string{"", "acme"}), len(thread.Runs), len(thread.Runs)).Draw(rt, "customers")
		err := onThreeNodes(t, func(nodes threeNodes) error {
			if err := writeRunsOfCustomers(nodes.client, thread, customers); err != nil {
				return err
			}
			return cmp.Or(countsInFirstRuns(nodes, thread, customers), showsOutcomesOfInterrupts(nodes, thread), showsOutcomesOfRuns(nodes, thread))
		})
		if err != nil {
			rt.Fatal(err)
		}
	})
}

// writeRunsOfCustomers writes a thread whose runs begin at different times. Each has its customer and its number as metadata.
func writeRunsOfCustomers(c *client.Client, thread conversation.WrittenThread, customers []string) error {
	for n, events := range eventsOf(thread) {
		run := client.NewRun{
			RunID: event.RunID(fmt.Sprint(n)), ThreadID: "thread", Holder: "host", Started: new(false), Grammar: scriptInThread(thread, 0).grammar,
		}
		run.Metadata = fmt.Appendf(nil, `{"customer":%q,"run":%d}`, customers[n], n)
		host, err := c.Start(context.Background(), run)
		if err != nil {
			return err
		}
		_, err = host.Append(context.Background(), events...)
		if host.Close(); err != nil {
			return err
		}
		await.Pass(2 * time.Millisecond)
	}
	return nil
}

// countsInFirstRuns checks that each call counts in the run that has made it, whichever other runs a filter omits.
func countsInFirstRuns(nodes threeNodes, thread conversation.WrittenThread, customers []string) error {
	filters := map[string]func(run int) bool{
		"threadId=thread":        func(int) bool { return true },
		"metadata.customer=acme": func(run int) bool { return customers[run] == "acme" },
	}
	for n := range thread.Runs {
		startedAt := nodes.get(fmt.Sprint("/v1/runs/", n, "?")).Get("startedAt").Int()
		filters[fmt.Sprint("since=", startedAt, "&until=", startedAt+1)] = func(run int) bool { return run == n }
		filters[fmt.Sprint("since=", startedAt)] = func(run int) bool { return run >= n }
	}
	for filter, selects := range filters {
		var stats event.Stats
		if err := json.Unmarshal([]byte(nodes.get("/v1/stats?by=metadata.run&"+filter).Raw), &stats); err != nil {
			return err
		}
		selected := slices.DeleteFunc(slices.Clone(thread.Calls), func(c conversation.MadeCall) bool { return !selects(c.Run) })
		if err := cmp.Or(countsOutcomesOf(selected, stats.Tools), countsCallsByRun(selected, stats.Groups)); err != nil {
			return fmt.Errorf("%s: %w", filter, err)
		}
	}
	if calls := nodes.get("/v1/threads?summary=true").Get("threads.0.summary.toolCalls").Int(); int(calls) != len(thread.Calls) {
		return fmt.Errorf("the summary counts %d calls, want %d", calls, len(thread.Calls))
	}
	return nil
}

// countsCallsByRun checks groups that have one run each.
func countsCallsByRun(calls []conversation.MadeCall, groups []event.GroupStats) error {
	got, want := map[string]uint64{}, map[string]uint64{}
	for _, call := range calls {
		if want[fmt.Sprint(call.Run)]++; call.Outcome == event.CallFailed {
			want[fmt.Sprint(call.Run, " failed")]++
		}
	}
	for _, group := range groups {
		got[*group.Value], got[*group.Value+" failed"] = group.ToolCalls, group.FailedToolCalls
	}
	if maps.DeleteFunc(got, func(_ string, n uint64) bool { return n == 0 }); !maps.Equal(got, want) {
		return fmt.Errorf("the groups count %v, want %v", got, want)
	}
	return nil
}

func showsOutcomesOfInterrupts(nodes threeNodes, thread conversation.WrittenThread) error {
	for _, status := range []string{"pending", "resolved"} {
		for _, listed := range nodes.get("/v1/interrupts?outcomes=true&status=" + status).Get("interrupts").Array() {
			arguments := cmp.Or(listed.Get("toolCall.arguments").Str, gjson.Get(listed.Get("interrupt.message").Str, "action_requests.0.args").Raw)
			want, resultRun := thread.Calls[gjson.Get(arguments, "n").Int()], ""
			if want.ResultRun >= 0 {
				resultRun = fmt.Sprint(want.ResultRun)
			}
			if listed.Get("callOutcome").Str != string(want.Outcome) || listed.Get("resultRunId").Str != resultRun {
				return fmt.Errorf("the interrupt of %+v is listed as %s", want, listed.Raw)
			}
		}
	}
	return nil
}

// showsOutcomesOfRuns checks that the reader of a run gets the last outcome of each call that the run has made. A run is not
// followed beyond a result of its own.
func showsOutcomesOfRuns(nodes threeNodes, thread conversation.WrittenThread) error {
	for n := range thread.Runs {
		response := nodes.get(fmt.Sprint("/v1/runs/", n, "/tools?related=true"))
		related := response.Get("relatedCalls").Array()
		var made []conversation.MadeCall
		for _, call := range response.Get("toolCalls").Array() {
			runID := fmt.Sprint(n)
			if at := slices.IndexFunc(related, func(r gjson.Result) bool { return r.Get("ownCallId").Str == call.Get("toolCallId").Str }); at >= 0 {
				call, runID = related[at], related[at].Get("runId").Str
			}
			if runID == fmt.Sprint(n) {
				made = append(made, conversation.MadeCall{Name: call.Get("name").Str, Run: n, Outcome: event.CallOutcome(call.Get("outcome").Str)})
			}
		}
		want := slices.DeleteFunc(slices.Clone(thread.Calls), func(c conversation.MadeCall) bool { return c.Run != n })
		if err := equal(fmt.Sprint("calls of run ", n), outcomesOf(made), outcomesOf(want)); err != nil {
			return err
		}
		for _, call := range thread.Calls {
			isShown := func(r gjson.Result) bool {
				return r.Get("arguments").Str == call.Arguments && r.Get("outcome").Str == string(call.Outcome)
			}
			if call.Run != n && call.ResultRun == n && !slices.ContainsFunc(related, isShown) {
				return fmt.Errorf("run %d has the result of %+v, but its related calls are %v", n, call, related)
			}
		}
	}
	return nil
}
