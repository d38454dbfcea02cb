package runtrace

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/traceparent"
)

// build reads lines of the form "time epoch JSON". JSON without a type is the content of a step record.
func build(t *testing.T, run event.Run, texts bool, log string) *Builder {
	t.Helper()
	var records []event.Record
	for line := range strings.Lines(strings.TrimSpace(log)) {
		r := event.Record{Offset: event.Offset(len(records))}
		if _, err := fmt.Sscan(line, &r.Time, &r.Epoch); err != nil {
			t.Fatal(err)
		}
		raw := strings.TrimSpace(line[strings.IndexByte(line, '{'):])
		if !strings.HasPrefix(raw, `{"type"`) {
			raw = `{"type":"RAW","source":"runlog.record","event":` + raw + "}"
		}
		r.Raw = []byte(raw)
		records = append(records, r)
	}
	last := records[len(records)-1]
	run.RunID, run.ThreadID, run.Ended, run.Epoch, run.Tail = "r", "t", true, last.Epoch, last.Offset+1
	run.StartedAt, run.EndedAt, run.TerminalOffset = records[0].Time, &last.Time, &last.Offset
	b := New(run, texts)
	for _, r := range records {
		b.Add(r)
	}
	return b
}

func valueOf(s Span, key string) string {
	for _, a := range s.Attributes {
		if a.Key == key {
			return fmt.Sprint(a.Value)
		}
	}
	return ""
}

// outline shows the spans below a parent, with their times and errors.
func outline(spans []Span, parent traceparent.SpanID, indent string) (text string) {
	for _, s := range spans {
		if s.Parent == parent {
			line := strings.TrimSpace(fmt.Sprintf("%s %d-%d %s %s", s.Name, s.Start, s.End, valueOf(s, "runlog.kind"), valueOf(s, "error.type")))
			text += "\n" + indent + line + outline(spans, s.ID, indent+"  ")
		}
	}
	return text
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

const takenOver = `
100 0 {"type":"RUN_STARTED","input":{"messages":[{"role":"user","content":"old secret"},{"role":"assistant","content":"x"},{"role":"user","content":"secret question"}]}}
130 1 {"begin":"model#1","host":"a","ms":10}
130 1 {"told":"model#1","digest":"d","instructions":"secret rules"}
131 1 {"type":"TEXT_MESSAGE_START","messageId":"m"}
132 1 {"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"secret \ud83d"}
133 1 {"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\ude00"}
140 1 {"type":"TEXT_MESSAGE_END","messageId":"m"}
140 1 {"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"book"}
140 1 {"type":"TOOL_CALL_ARGS","toolCallId":"c","delta":"{\"secret\":1}"}
140 1 {"type":"TOOL_CALL_END","toolCallId":"c"}
140 1 {"modelCall":"1-1","in":"model#1","usage":[{"provider":"openai.chat","model":"gpt","inputTokens":4,"outputTokens":3}]}
140 1 {"step":"model#1","value":"secret","tookMs":15,"usage":[{"provider":"openai.chat","model":"gpt","inputTokens":3}]}
141 1 {"begin":"%changed:x#1"}
141 1 {"step":"%changed:x#1","value":true}
150 1 {"begin":"tool:c#1"}
200 2 {"begin":"tool:c#1","host":"b"}
210 2 {"retry":"tool:c#1","until":220,"error":"secret error","tookMs":10}
220 2 {"begin":"tool:c#1"}
222 2 {"begin":"tool:c#1/a%2Fb#1"}
224 2 {"step":"tool:c#1/a%2Fb#1","value":"secret","tookMs":2}
230 2 {"type":"TOOL_CALL_RESULT","toolCallId":"c","content":"secret result"}
230 2 {"step":"tool:c#1","result":"text","tookMs":10}
240 2 {"begin":"nap#1","until":300}
241 2 {"type":"CUSTOM","name":"runlog.waiting"}
305 3 {"step":"nap#1"}
310 3 {"failure":{"name":"TypeError","message":"secret failure"}}
310 3 {"type":"RUN_ERROR","message":"secret end","code":"agent_failed"}`

func TestEachAttemptIsOneSpan(t *testing.T) {
	t.Parallel()
	creator := traceparent.SpanID{1}
	spans := build(t, event.Run{Agent: "hotel", Status: event.StatusFailed}, false, takenOver).Spans(creator)
	expect(t, outline(spans, creator, ""), `
invoke_agent hotel 100-310 run TypeError
  chat gpt 125-140 model
  attempts of execute_tool book 150-230 attempts
    execute_tool book 150-200 tool cut_off
    execute_tool book 200-210 tool _OTHER
    execute_tool book 220-230 tool
      a/b 222-224 step
  nap 240-305 wait
  queue 100-120 queue`)
	expect(t, fmt.Sprint(spans[0].Events), "[{runlog.takeover 200 [{runlog.epoch 2} {runlog.host b}]} {runlog.resume 305 [{runlog.epoch 3}]}]")
	for _, s := range spans[:2] {
		expect(t, valueOf(s, "gen_ai.provider.name")+valueOf(s, "gen_ai.usage.input_tokens")+valueOf(s, "gen_ai.conversation.id"), "openai7t")
	}
	if spans[4].ID != traceparent.OfAttempt("r", 2, "tool:c#1", 2) {
		t.Errorf("a host would not find the span %v", spans[4])
	}
	if all := fmt.Sprint(spans); strings.Contains(all, "secret") {
		t.Errorf("there are texts in %s", all)
	}
}

func TestTexts(t *testing.T) {
	t.Parallel()
	spans := build(t, event.Run{Status: event.StatusFailed}, true, takenOver).Spans(traceparent.SpanID{})
	expect(t, spans[0].Message, "secret failure")
	expect(t, valueOf(spans[0], "gen_ai.input.messages"), `[{"role":"user","parts":[{"type":"text","content":"secret question"}]}]`)
	expect(t, valueOf(spans[1], "gen_ai.output.messages"),
		`[{"role":"assistant","parts":[{"type":"text","content":"secret 😀"},{"type":"tool_call","id":"c","name":"book","arguments":"{\"secret\":1}"}],"finish_reason":"tool_call"}]`)
	expect(t, valueOf(spans[1], "gen_ai.system_instructions"), `[{"type":"text","content":"secret rules"}]`)
	expect(t, spans[3].Message+valueOf(spans[3], "gen_ai.tool.call.result"), "secret error")
	expect(t, valueOf(spans[4], "gen_ai.tool.call.arguments")+valueOf(spans[4], "gen_ai.tool.call.result"), `{"secret":1}secret result`)
}

func TestRunWithoutSteps(t *testing.T) {
	t.Parallel()
	b := build(t, event.Run{Status: event.StatusCompleted}, false, `
10 1 {"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q"}]}}
12 1 {"type":"TOOL_CALL_RESULT","toolCallId":"approved","content":"x"}
15 1 {"type":"STEP_STARTED","stepName":"plan"}
20 1 {"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"grep"}
21 1 {"type":"TOOL_CALL_CHUNK","delta":"{}"}
30 1 {"type":"TOOL_CALL_RESULT","toolCallId":"c","content":"x","metadata":{"failed":true}}
35 1 {"type":"STEP_FINISHED","stepName":"plan"}
36 1 {"type":"TOOL_CALL_CHUNK","toolCallId":"unanswered","toolCallName":"ask"}
40 1 {"type":"RUN_FINISHED"}`)
	if b.ResumedInterrupt() != "q" || !b.LacksCalls() {
		t.Fatalf("it answers %q, and lacks calls: %v", b.ResumedInterrupt(), b.LacksCalls())
	}
	b.AddEarlier(event.Record{Raw: []byte(`{"type":"TOOL_CALL_START","toolCallId":"approved","toolCallName":"pay"}`)})
	expect(t, outline(b.Spans(traceparent.OfRun("r")), traceparent.SpanID{}, ""), `
invoke_agent 10-40 run
  execute_tool pay 12-12 tool
  execute_tool grep 21-30 tool tool_error
  plan 15-35 step`)
}

func TestLongRunIsCut(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	for i := range maxSpans + 5 {
		fmt.Fprintf(&log, "1 1 {\"begin\":\"s#%d\"}\n1 1 {\"step\":\"s#%[1]d\",\"tookMs\":0}\n", i)
	}
	spans := build(t, event.Run{}, false, log.String()).Spans(traceparent.SpanID{})
	if len(spans) != maxSpans+1 || valueOf(spans[0], "runlog.omitted") != "5" {
		t.Errorf("%d spans, and %q omitted", len(spans), valueOf(spans[0], "runlog.omitted"))
	}
}

// A lenient run can have any objects in any order.
func FuzzRecords(f *testing.F) {
	f.Add([]byte{1, 9, 9, 13, 12, 17, 16, 22, 20, 18}, `{"type":"RAW","source":"runlog.record","event":{"step":"tool:#1/","usage":{},"failure":1}}`)
	lines := strings.Split(strings.TrimSpace(takenOver), "\n")
	f.Fuzz(func(t *testing.T, order []byte, other string) {
		log := lines[0]
		for _, i := range order {
			log += "\n" + lines[int(i)%len(lines)]
		}
		b := build(t, event.Run{}, true, log)
		b.Add(event.Record{Raw: []byte(other)})
		spans := b.Spans(traceparent.SpanID{})
		for _, s := range spans[1:] {
			if s.End < s.Start || !slices.ContainsFunc(spans, func(p Span) bool { return p.ID == s.Parent }) {
				t.Errorf("%+v", s)
			}
		}
	})
}
