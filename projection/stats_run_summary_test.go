package projection

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func tallyOf(events ...string) *Tally {
	t := NewTallier()
	for i, e := range events {
		t.Apply(event.Record{Offset: event.Offset(i), Time: event.Time(10 * i), Raw: []byte(e)})
	}
	return t.Tally()
}

func TestTitles(t *testing.T) {
	says := func(id, role, text string) string {
		return fmt.Sprintf(`{"type":"TEXT_MESSAGE_CHUNK","messageId":%q,"role":%q,"delta":"%s"}`, id, role, text)
	}
	const history = `[{"id":"s","role":"system","content":"Be brief"},{"id":"u1","role":"user","content":"First"},` +
		`{"id":"a1","role":"assistant","content":"Yes"},{"id":"u2","role":"user","content":[{"type":"image","source":{"type":"url","value":"x"}},{"type":"text","text":"Second"}]}]`
	for name, c := range map[string]struct {
		events      []string
		run, thread string
	}{
		"input":    {[]string{`{"type":"RUN_STARTED","input":{"messages":` + history + `}}`, says("a", "assistant", "No")}, "Second", "First"},
		"snapshot": {[]string{says("a", "assistant", "No"), `{"type":"MESSAGES_SNAPSHOT","messages":` + history + `}`}, "Second", "First"},
		"streamed": {[]string{says("u", "user", "Why"), says("u", "user", "?"), says("a", "assistant", "So"), says("v", "user", "Stop")}, "Why?", "Why?"},
		"no user":  {[]string{says("s", "system", "Be brief"), says("e", "assistant", " "), says("a", "assistant", "Hi")}, "Hi", "Hi"},
		"only an image": {[]string{
			`{"type":"RUN_STARTED","input":{"messages":[{"id":"u","role":"user","content":[{"type":"image","source":{"type":"url","value":"x"}}]}]}}`,
			`{"type":"TEXT_MESSAGE_START","messageId":"a"}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"a","delta":"A cat"}`,
		}, "A cat", "A cat"},
		"no answer":   {[]string{says("s", "system", "Be brief")}, "Be brief", "Be brief"},
		"long":        {[]string{says("u", "user", strings.Repeat(`\ud83d\ude00`, 200))}, strings.Repeat("😀", 120), strings.Repeat("😀", 120)},
		"half a pair": {[]string{says("u", "user", `a\ud83d`)}, "a\uFFFD", "a\uFFFD"},
		"empty":       {nil, "", ""},
	} {
		tally := tallyOf(c.events...)
		if thread := (ThreadSummary{}).With(tally); tally.Title != c.run || thread.Title != c.thread {
			t.Errorf("%s: run %q, thread %q", name, tally.Title, thread.Title)
		}
	}
}

func TestUnusualUsage(t *testing.T) {
	for usage, want := range map[string]uint64{
		`[{"inputTokens":1e3},{"inputTokens":2.0},null,{"inputTokens":-5},{"inputTokens":"7"},{"inputTokens":null}]`: 1002,
		`{"inputTokens":4}`: 4, `null`: 0, `"many"`: 0,
		`[{"inputTokens":12345678901234567890},{"inputTokens":9007199254740991}]`: 1<<53 - 1,
	} {
		if got := tallyOf(`{"type":"RUN_ERROR","message":"x","usage":` + usage + `}`).InputTokens; got != want {
			t.Errorf("%s: %d tokens", usage, got)
		}
	}
}

// Tokens are added for each model: those of steps to their run, and those of runs to their thread and the statistics.
// The stored forms lose nothing on the way.
func TestSumsOfStoredRuns(t *testing.T) {
	const step = `{"type":"RAW","source":"runlog.record","event":{"modelCall":"c","usage":[{"model":"a","inputTokens":5,"outputTokens":0,"cachedInputTokens":2},{"model":"b","outputTokens":1}]}}`
	var thread ThreadSummary
	var counts CountsDecoder
	stats := NewStatistics()
	for _, userMessage := range []string{"first", "second"} {
		run := tallyOf(step, step, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"u","role":"user","delta":"`+userMessage+`"}`,
			`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f"}`, `{"type":"TOOL_CALL_START","toolCallId":"`+userMessage+`","toolCallName":"f"}`,
			`{"type":"TOOL_CALL_RESULT","toolCallId":"c","metadata":{"interrupted":true}}`)
		stored, err := counts.Decode(run.EncodeCounts())
		if err != nil || !stored.Waits() || len(stored.Bill.Items) != 2 {
			t.Fatalf("counts: %+v, %v", stored, err)
		}
		stats.Add(stored, "t", event.StatusLost, false)
		if thread, err = DecodeThreadSummary(thread.With(run).Encode()); err != nil {
			t.Fatal(err)
		}
	}
	if thread.Summary != (event.Summary{Title: "first", ToolCalls: 4, InputTokens: 20, CachedInputTokens: 8, OutputTokens: 4, TokensIncomplete: true}) {
		t.Errorf("thread: %+v", thread.Summary)
	}
	usage := []event.ModelUsage{{Model: "a", InputTokens: 20, CachedInputTokens: 8}, {Model: "b", OutputTokens: 4, TokensIncomplete: true}}
	if got := stats.Stats(); !slices.Equal(got.Usage, usage) || got.Tools[0] != (event.ToolStats{Name: "f", Calls: 4, Interrupted: 2}) {
		t.Errorf("statistics: %+v", got)
	}
}

// A call fails in a later run: after an approval, or in the client. History that repeats the result does not count again.
func TestLateResults(t *testing.T) {
	const call = `{"type":"TOOL_CALL_CHUNK","toolCallId":"%s","toolCallName":"pay","delta":"{}"}`
	const history = `{"id":"a","role":"assistant","toolCalls":[{"id":"d"}]},{"id":"r2","role":"tool","toolCallId":"d","content":"","error":"no"}`
	runs := []*Tally{
		tallyOf(fmt.Sprintf(call, "c"), fmt.Sprintf(call, "d"), fmt.Sprintf(call, "e")),
		tallyOf(`{"type":"TOOL_CALL_RESULT","messageId":"r1","toolCallId":"c","content":"","metadata":{"failed":true}}`),
		tallyOf(`{"type":"RUN_STARTED","input":{"messages":[` + history + `]}}`),
		tallyOf(`{"type":"RUN_STARTED","input":{"messages":[` + history + `,{"id":"b","role":"assistant","content":"Sorry"}]}}`),
	}
	var thread, archived ThreadCalls
	stats := NewStatistics()
	for i, run := range runs {
		stored, err := DecodeRunSummary(run.Encode())
		if err != nil {
			t.Fatal(err)
		}
		thread.Add(event.RunID(fmt.Sprint(i)), run)
		archived.Add(event.RunID(fmt.Sprint(i)), stored.Tally())
		newest := runs[len(runs)-1-i]
		stats.Add(newest, "t", event.StatusCompleted, false)
		stats.AddLateResults(newest, "t")
	}
	if want := (CallCounts{3, 2}); thread.OfThread() != want || archived.OfThread() != want {
		t.Errorf("thread: %+v, and from summaries %+v", thread.OfThread(), archived.OfThread())
	}
	if tools := stats.Stats().Tools; len(tools) != 1 || tools[0] != (event.ToolStats{Name: "pay", Calls: 3, Failed: 2}) {
		t.Errorf("tools: %+v", tools)
	}
}

// The duration of an approved tool is that of its step. A denied call has none.
func TestLateResultsHaveTheDurationOfTheirStep(t *testing.T) {
	const call = `{"type":"TOOL_CALL_CHUNK","toolCallId":"%s","toolCallName":"%s","delta":"{}"}`
	const result = `{"type":"TOOL_CALL_RESULT","messageId":"%[1]s-result","toolCallId":"%[1]s","content":""}`
	resumed := tallyOf(fmt.Sprintf(result, "no"), fmt.Sprintf(result, "a/b"),
		`{"type":"RAW","source":"runlog.record","event":{"step":"tool:a%2Fb#1","result":"text","tookMs":300}}`,
		`{"type":"RAW","source":"runlog.record","event":{"step":"model:no#1","tookMs":1}}`,
		`{"type":"RAW","source":"other","event":{"step":"tool:no#1","tookMs":1}}`)
	stored, err := new(CountsDecoder).Decode(resumed.EncodeCounts())
	if err != nil {
		t.Fatal(err)
	}
	stats := NewStatistics()
	stats.AddLateResults(stored, "t")
	stats.Add(tallyOf(fmt.Sprintf(call, "a/b", "approved"), fmt.Sprintf(call, "no", "denied")), "t", event.StatusWaiting, false)
	if tools := stats.Stats().Tools; tools[0].P50Ms == nil || *tools[0].P50Ms != 300 || tools[1].P50Ms != nil {
		t.Errorf("tools: %+v", tools)
	}
}

// Some providers give the first call of each turn the same id. A client can also send an id as the transcript shows it.
func TestLateResultsWithReusedIDs(t *testing.T) {
	const call = `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay","delta":"{}"}`
	const history = `{"type":"RUN_STARTED","input":{"messages":[{"id":"a","role":"assistant","toolCalls":[{"id":"c"}]},` +
		`{"id":"r","role":"tool","toolCallId":"c","content":""%s},{"id":"u","role":"user","content":"again"}]}}`
	result := func(id string, failed bool) string {
		return fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"m","toolCallId":%q,"content":"","metadata":{"failed":%v}}`, id, failed)
	}
	for name, runs := range map[string][][]string{
		"in the run":         {{call, result("c", false), `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay"}`}, {result("c", true)}},
		"in the history":     {{fmt.Sprintf(history, ""), call}, {result("c", true)}},
		"from a transcript":  {{call}, {result("c--2--r5", true)}},
		"a repeated failure": {{call}, {result("c", false)}, {call, result("c", true)}, {fmt.Sprintf(history, `,"error":"no"`)}},
	} {
		var thread ThreadCalls
		stats := NewStatistics()
		for i := range runs {
			thread.Add(event.RunID(fmt.Sprint(i)), tallyOf(runs[i]...))
			newest := tallyOf(runs[len(runs)-1-i]...)
			stats.Add(newest, "t", event.StatusCompleted, false)
			stats.AddLateResults(newest, "t")
		}
		if tools := stats.Stats().Tools; thread.OfThread().Failed != 1 || tools[0].Failed != 1 {
			t.Errorf("%s: thread %+v, tools %+v", name, thread.OfThread(), tools)
		}
	}
}

// A tallier does not keep all texts of a huge run that has no user message.
func TestTallierOfAHugeRun(t *testing.T) {
	tier.Long(t)
	tallier, text := NewTallier(), strings.Repeat("a", maxTitleSearch/8)
	for _, format := range []string{
		`{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"%s"}`, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"n","delta":"%s"}`,
	} {
		raw := fmt.Appendf(nil, format, text)
		for range 5 {
			tallier.Apply(event.Record{Raw: raw})
		}
	}
	if tally := tallier.Tally(); tallier.Size() > 1<<10 || tally.Title != text[:titleRunes] || tally.ToolCalls != 1 {
		t.Errorf("%d bytes for %+v", tallier.Size(), tally)
	}
}

func TestCountsDecoderLimitsItsNames(t *testing.T) {
	var d CountsDecoder
	for i := range maxDecodedNames + 1 {
		want := Tally{Calls: []TalliedCall{{Name: fmt.Sprint(i)}}}
		if got, err := d.Decode(want.EncodeCounts()); err != nil || !slices.Equal(got.Calls, want.Calls) || len(d.names) != min(i+1, maxDecodedNames) {
			t.Fatalf("tally %d: %+v, %v, with %d names", i, got, err, len(d.names))
		}
	}
}

func TestDurationsOfImportedRuns(t *testing.T) {
	tally := tallyOf(
		`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"stamped","timestamp":1700000000000}`,
		`{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":"c","content":"","timestamp":1700000000250}`,
		`{"type":"TOOL_CALL_START","toolCallId":"d","toolCallName":"unstamped"}`,
		`{"type":"TOOL_CALL_RESULT","messageId":"s","toolCallId":"d","content":""}`)
	stats := NewStatistics()
	stats.Add(tally, "t", event.StatusCompleted, true)
	if tools := stats.Stats().Tools; *tools[0].P50Ms != 250 || tools[1].P50Ms != nil {
		t.Errorf("tools: %+v", tools)
	}
}

// Pointers of archived runs keep these bytes.
const storedSummary = "\x01\x02Hi\x00\x03Why\x02\x01\xac\x02\x07\x01\x00\x00\x00\x00\x00\x00\x00\x09\x01\x00\x00\x00\x00\x00\x00\x00\x08\x01\x00"

func TestStoredSummary(t *testing.T) {
	s := RunSummary{
		Title: "Hi", ToolCalls: 2, FailedToolCalls: 1, InputTokens: 300, OutputTokens: 7,
		threadTitle: "Why", waiting: []waitingCall{{call: 9}}, Late: []LateResult{{Call: 8, Failed: true}},
	}
	if got := string(s.Encode()); got != storedSummary {
		t.Errorf("encoded: %q", got)
	}
	if got := callKey("a"); got != ^CallKey(0xd24ec4f1a98c6e5b) {
		t.Errorf("the key of a call has changed: %x", got)
	}
}

func FuzzDecodeRunSummary(f *testing.F) {
	f.Add([]byte(storedSummary))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := DecodeRunSummary(data)
		if err != nil {
			return
		}
		again, err := DecodeRunSummary(s.Encode())
		if err != nil || again.Summary != s.Summary || !bytes.Equal(again.Encode(), s.Encode()) {
			t.Fatalf("%+v became %+v, %v", s, again, err)
		}
	})
}
