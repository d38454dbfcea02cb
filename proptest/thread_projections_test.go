package proptest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/proptest/conversation"
)

// TestProjectionsOfThreads compares the projections of whole threads with what their generator knows. With recorded runs, it
// compares the projections with each other, and with the texts in the events.
func TestProjectionsOfThreads(t *testing.T) {
	t.Parallel()
	t.Run("drawn", rapid.MakeCheck(func(t *rapid.T) {
		written := conversation.Threads.Draw(t, "thread").Write()
		thread := eventsOf(written)
		transcript, tools := foldThread(projection.KindTranscript, thread), foldThread(projection.KindTools, thread)
		err := cmp.Or(
			equal("texts", textsIn(transcript), written.Texts),
			equal("calls of the tool history", callsIn(tools), written.Calls),
			equal("results of the transcript", resultsIn(transcript), resultsOf(written.Calls)),
			runsAloneAgree(thread, written.Calls),
			countsEachCallOnce(thread),
			checkLaws(thread...),
		)
		if err != nil {
			t.Fatalf("%v\n%s", err, linesOf(slices.Concat(thread...)))
		}
	}))
	t.Run("corpus", func(t *testing.T) {
		runs := agentrun.Corpus(t)
		for names := range slices.Chunk(slices.Sorted(maps.Keys(runs)), 3) { // neighbours come from one agent, and share ids
			var thread [][]event.Event
			for _, name := range names {
				thread = append(thread, runs[name])
			}
			if err := cmp.Or(countsEachCallOnce(thread), keepsStreamedTexts(thread), checkLaws(thread...)); err != nil {
				t.Errorf("%v: %v", names, err)
			}
		}
	})
}

func eventsOf(thread conversation.WrittenThread) (runs [][]event.Event) {
	for _, run := range thread.Runs {
		runs = append(runs, parseAll(run))
	}
	return runs
}

// foldThread returns the elements of a projection.
func foldThread(kind projection.Kind, thread [][]event.Event) []gjson.Result {
	return gjson.ParseBytes(foldOf(kind, thread).AppendJSON(nil)).Array()
}

// foldOf computes a projection. Each run has its index as its id.
func foldOf(kind projection.Kind, thread [][]event.Event) projection.Fold {
	fold := projection.New(kind)
	for n, run := range thread {
		projection.BeginRun(fold, event.RunID(fmt.Sprint(n)))
		projection.NumberRun(fold, uint64(n+1))
		for offset, e := range run {
			fold.Apply(event.Record{Offset: event.Offset(offset), Raw: e.Raw})
		}
	}
	return fold
}

func equal[T comparable](what string, got, want []T) error {
	if slices.Equal(got, want) {
		return nil
	}
	return fmt.Errorf("the %s are\n%+v\nwant\n%+v", what, got, want)
}

func textsIn(transcript []gjson.Result) (texts []conversation.Said) {
	for _, m := range transcript {
		if role, text := m.Get("role").Str, m.Get("content").Str; role != "tool" && text != "" {
			texts = append(texts, conversation.Said{Role: role, Text: text})
		}
	}
	return texts
}

func callsIn(tools []gjson.Result) (calls []conversation.MadeCall) {
	for _, c := range tools {
		call := conversation.MadeCall{
			Name: c.Get("name").Str, Arguments: c.Get("arguments").Str, Result: c.Get("result").Str, Failed: c.Get("failed").Bool(),
			Run: int(c.Get("runId").Int()), ResultRun: -1, Outcome: event.CallOutcome(c.Get("outcome").Str),
		}
		if call.Result != "" {
			call.ResultRun, _ = strconv.Atoi(cmp.Or(c.Get("resultRunId").Str, c.Get("runId").Str))
		}
		calls = append(calls, call)
	}
	return calls
}

// resultsIn returns each call of a transcript as its arguments with all its results.
func resultsIn(transcript []gjson.Result) (calls []string) {
	for _, m := range transcript {
		for _, call := range m.Get("toolCalls").Array() {
			text := call.Get("function.arguments").Str
			for _, result := range transcript {
				if result.Get("toolCallId").Str == call.Get("id").Str {
					text += result.Get("content").Str
				}
			}
			calls = append(calls, text)
		}
	}
	return calls
}

func resultsOf(made []conversation.MadeCall) (calls []string) {
	for _, call := range made {
		calls = append(calls, call.Arguments+call.Result)
	}
	return calls
}

// runsAloneAgree checks that the tool history of a single run gives no call another result than its own.
func runsAloneAgree(thread [][]event.Event, made []conversation.MadeCall) error {
	for n := range thread {
		for _, call := range callsIn(foldThread(projection.KindTools, thread[n:n+1])) {
			at := slices.IndexFunc(made, func(c conversation.MadeCall) bool { return c.Arguments == call.Arguments })
			if at < 0 || made[at].ResultRun == n && call.Result != made[at].Result || made[at].ResultRun != n && call.Result != "" {
				return fmt.Errorf("run %d alone has the call %+v", n, call)
			}
		}
	}
	return nil
}

// countsEachCallOnce compares the statistics and the summary of a thread with its tool history. Both come from the stored forms.
func countsEachCallOnce(thread [][]event.Event) error {
	stats, summaries := projection.NewStatistics(), make([]*projection.Tally, len(thread))
	for n, run := range slices.Backward(thread) {
		whole := projection.NewWholeRun(uint64(n+1), math.MaxInt)
		for _, e := range run {
			whole.Apply(event.Record{Raw: e.Raw})
		}
		counts, err := new(projection.CountsDecoder).Decode(whole.Tally().EncodeCounts())
		if err != nil {
			return err
		}
		summary, err := projection.DecodeRunSummary(whole.Tally().Encode())
		if err != nil {
			return err
		}
		summaries[n] = counts.WithSummary(summary)
		stats.Add(counts, "thread", event.StatusCompleted, false)
		stats.AddLateResults(counts, "thread")
	}
	var sum projection.ThreadSummary
	var calls projection.ThreadCalls
	for n, summary := range summaries {
		sum = sum.With(summary)
		calls.Add(event.RunID(fmt.Sprint(n)), summary)
	}
	if sum.NeedsCounts() {
		sum = sum.WithCounts(calls.OfThread())
	}
	return haveCountsOf(callsIn(foldThread(projection.KindTools, thread)), stats.Stats(), sum.Summary)
}

func haveCountsOf(calls []conversation.MadeCall, stats event.Stats, summary event.Summary) error {
	type count struct{ calls, failed uint64 }
	got, want, total := map[string]count{}, map[string]count{}, count{}
	for _, call := range calls {
		one := count{calls: 1}
		if call.Failed {
			one.failed = 1
		}
		want[call.Name] = count{want[call.Name].calls + 1, want[call.Name].failed + one.failed}
		total = count{total.calls + 1, total.failed + one.failed}
	}
	for _, tool := range stats.Tools {
		got[tool.Name] = count{got[tool.Name].calls + tool.Calls, got[tool.Name].failed + tool.Failed}
	}
	if !maps.Equal(got, want) || total != (count{summary.ToolCalls, summary.FailedToolCalls}) {
		return fmt.Errorf("the statistics count %+v, and the summary %+v, want %+v", got, summary, want)
	}
	return nil
}

// keepsStreamedTexts checks that each text with a START has its role, and stands once. It skips a thread in which a snapshot or a
// withdrawal can have removed some.
func keepsStreamedTexts(thread [][]event.Event) error {
	all := linesOf(slices.Concat(thread...))
	if strings.Contains(all, "MESSAGES_SNAPSHOT") || strings.Contains(all, event.WithdrawnKey) {
		return nil
	}
	want, got := map[conversation.Said]int{}, map[conversation.Said]int{}
	for _, run := range thread {
		for _, said := range streamedTexts(run) {
			want[conversation.Said{Role: said.Role, Text: gjson.Parse(`"` + said.Text + `"`).Str}]++
		}
	}
	for _, said := range textsIn(foldThread(projection.KindTranscript, thread)) {
		got[said]++
	}
	for said, times := range want {
		if said.Text != "" && got[said] != times {
			return fmt.Errorf("%+v stands %d times, want %d", said, got[said], times)
		}
	}
	return nil
}

// streamedTexts returns the texts of a run, with their escapes. A first chunk stands for a START.
func streamedTexts(run []event.Event) (texts []*conversation.Said) {
	byID, chunkIDs := map[string]*conversation.Said{}, map[string]string{}
	for _, e := range run {
		fields := gjson.ParseBytes(e.Raw)
		id, isChunk := fields.Get("messageId").Str, e.Header.Type == event.TypeTextMessageChunk
		if agent := fields.Get("subagentRunId").Str; isChunk {
			id = cmp.Or(id, chunkIDs[agent])
			chunkIDs[agent] = id
		} else if e.Header.Type == event.TypeCustom {
			delete(chunkIDs, agent)
		}
		if isStart := e.Header.Type == event.TypeTextMessageStart; isStart && id == "" || (isStart || isChunk && id != "") && byID[id] == nil {
			byID[id] = &conversation.Said{Role: cmp.Or(fields.Get("role").Str, "assistant")}
			texts = append(texts, byID[id])
		}
		if delta := fields.Get("delta").Raw; delta != "" && byID[id] != nil && (isChunk || e.Header.Type == event.TypeTextMessageContent) {
			byID[id].Text += delta[1 : len(delta)-1]
		}
	}
	return texts
}

// TestNodesCountEachCallOnce checks what a cluster serves for a thread: statistics with and without filters, its summary, and the
// search for the results of a tool.
func TestNodesCountEachCallOnce(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		thread := conversation.Threads.Draw(rt, "thread").Write()
		err := onThreeNodes(t, func(nodes threeNodes) error {
			ctx := context.Background()
			if err := writeThread(ctx, nodes.client, "run", scriptInThread(thread, 0).grammar, eventsOf(thread)); err != nil {
				return err
			}
			return cmp.Or(servesCountsOf(nodes, thread), findsResultsOf(nodes, thread))
		})
		if err != nil {
			rt.Fatalf("%v\n%s", err, linesOf(slices.Concat(eventsOf(thread)...)))
		}
	})
}

func (n threeNodes) get(path string) gjson.Result {
	return gjson.Parse(n.cluster.Send(0, http.MethodGet, path+"&consistency=linearizable", "").Body)
}

func servesCountsOf(nodes threeNodes, thread conversation.WrittenThread) error {
	var summary event.Summary
	if err := json.Unmarshal([]byte(nodes.get("/v1/threads?summary=true").Get("threads.0.summary").Raw), &summary); err != nil {
		return err
	}
	for _, filters := range [][]string{{"threadId=run-thread"}, {"status=waiting", "status=completed"}} {
		var sum event.Stats
		for _, filter := range filters {
			var stats event.Stats
			if err := json.Unmarshal([]byte(nodes.get("/v1/stats?"+filter).Raw), &stats); err != nil {
				return err
			}
			sum.Tools = append(sum.Tools, stats.Tools...)
		}
		if err := haveCountsOf(thread.Calls, sum, summary); err != nil {
			return fmt.Errorf("%v: %w", filters, err)
		}
	}
	return nil
}

// findsResultsOf checks that a search with a tool finds its results, and only runs that have called it or have its result.
func findsResultsOf(nodes threeNodes, thread conversation.WrittenThread) error {
	for _, call := range thread.Calls {
		if !strings.HasPrefix(call.Result, "result") {
			continue // the text does not identify the result
		}
		hits := nodes.get("/v1/search?tool=" + call.Name + "&q=" + call.Result).Get("hits.#.runId").Array()
		if !slices.ContainsFunc(hits, func(run gjson.Result) bool { return run.Str == fmt.Sprint("run-", call.ResultRun) }) {
			return fmt.Errorf("the search for %+v has hits in %v", call, hits)
		}
	}
	for _, tool := range conversation.Executors {
		for _, run := range nodes.get("/v1/search?q=reply&tool=" + string(tool)).Get("hits.#.runId").Array() {
			if !slices.ContainsFunc(thread.Calls, func(c conversation.MadeCall) bool {
				return c.Name == string(tool) && (run.Str == fmt.Sprint("run-", c.Run) || run.Str == fmt.Sprint("run-", c.ResultRun))
			}) {
				return fmt.Errorf("the search for %s has a hit in %s", tool, run)
			}
		}
	}
	return nil
}
