package projection_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/prompt"
)

// reusingThread draws the runs of a thread whose producers use ids again: call ids start again with every turn, or all
// messages have the same id. It returns the texts and the results of the tools, in order.
func reusingThread(t *rapid.T) (runs [][]string, texts, calls []string) {
	n := 0
	for run := range rapid.IntRange(1, 4).Draw(t, "runs") {
		events := []string{fmt.Sprintf(`{"type":"RUN_STARTED","input":{"messages":[{"id":"u%d","role":"user","content":"q"}]}}`, run)}
		add := func(format string, a ...any) { events = append(events, fmt.Sprintf(format, a...)) }
		text, said := "", false
		for range rapid.IntRange(0, 4).Draw(t, "turns") {
			n++
			if rapid.Bool().Draw(t, "speaks") {
				add(`{"type":"TEXT_MESSAGE_START","messageId":"msg"}`)
				add(`{"type":"TEXT_MESSAGE_CONTENT","messageId":"msg","delta":"t%d "}`, n)
				add(`{"type":"TEXT_MESSAGE_END","messageId":"msg"}`)
				text, said = text+fmt.Sprintf("t%d ", n), true
			}
			parent := rapid.SampledFrom([]string{"", `,"parentMessageId":"msg"`}).Draw(t, "parent")
			id := rapid.SampledFrom([]string{"call_0", "call_1"}).Draw(t, "id")
			if rapid.Bool().Draw(t, "chunks") {
				add(`{"type":"TOOL_CALL_CHUNK","toolCallId":"%s","toolCallName":"f"%s,"delta":"{\"n\":"}`, id, parent)
				add(`{"type":"TOOL_CALL_CHUNK","delta":"%d}"}`, n)
			} else {
				add(`{"type":"TOOL_CALL_START","toolCallId":"%s","toolCallName":"f"%s}`, id, parent)
				add(`{"type":"TOOL_CALL_ARGS","toolCallId":"%s","delta":"{\"n\":%d}"}`, id, n)
				add(`{"type":"TOOL_CALL_END","toolCallId":"%s"}`, id)
			}
			result := rapid.SampledFrom([]string{"res", "msg-" + id, "msg"}).Draw(t, "result")
			if result == "msg" && !said && parent == "" {
				result = "res" // the published client writes the text that follows into the result
			}
			add(`{"type":"TOOL_CALL_RESULT","toolCallId":"%s","messageId":"%s","content":"%d"}`, id, result, n)
			calls = append(calls, fmt.Sprint(n))
		}
		if said {
			texts = append(texts, text)
		}
		add(`{"type":"RUN_FINISHED"}`)
		runs = append(runs, events)
	}
	return runs, texts, calls
}

// If producers use any ids again, all ids in the result are unique, every call has its own arguments and its own
// result, and the text of one run stays one message. This holds for all projections and from any checkpoint.
func TestReusedIDs(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		runs, texts, calls := reusingThread(t)
		transcript, tools := projection.New(projection.KindTranscript), projection.New(projection.KindTools)
		for i, run := range runs {
			for _, f := range []projection.Fold{transcript, tools} {
				projection.BeginRun(f, event.RunID(fmt.Sprint("r", i)))
				for at, raw := range run {
					f.Apply(event.Record{Offset: event.Offset(at), Raw: []byte(raw)})
				}
			}
		}
		history := projection.AppendHistory(nil, transcript)
		checkPairs(t, history, texts, calls)
		envelope, err := prompt.Envelope(transcript, prompt.DefaultEnvelopeChars, prompt.EnvelopeAGUI)
		if err != nil {
			t.Fatal(err)
		}
		packed, _ := json.Marshal(envelope.Messages)
		checkPairs(t, packed, texts, calls)

		var list []struct{ ToolCallID, Arguments, Result, ResultMessageID string }
		if err := json.Unmarshal(tools.AppendJSON(nil), &list); err != nil || len(list) != len(calls) {
			t.Fatalf("%d calls of %d, %v: %s", len(list), len(calls), err, tools.AppendJSON(nil))
		}
		for i, c := range list {
			if c.Result != calls[i] || c.Arguments != `{"n":`+calls[i]+`}` || !bytes.Contains(history, []byte(`"id":"`+c.ResultMessageID+`","role":"tool","content":"`+c.Result+`","toolCallId":"`+c.ToolCallID+`"`)) {
				t.Fatalf("call %d is %+v\n%s", i, c, history)
			}
		}
	})
}

// checkPairs checks the texts of the assistant, and that each call has its own argument and result.
func checkPairs(t *rapid.T, raw []byte, texts, calls []string) {
	var msgs []struct {
		ID, Role, ToolCallID string
		Content              string
		ToolCalls            []struct {
			ID       string
			Function struct{ Arguments string }
		}
	}
	if err := json.Unmarshal(raw, &msgs); err != nil {
		t.Fatal(err)
	}
	ids, args := map[string]bool{}, map[string]string{}
	var said, results []string
	for _, m := range msgs {
		if ids[m.ID] {
			t.Fatalf("id %s stands twice:\n%s", m.ID, raw)
		}
		ids[m.ID] = true
		if m.Role == "assistant" && m.Content != "" {
			said = append(said, m.Content)
		}
		for _, c := range m.ToolCalls {
			if args[c.ID] != "" {
				t.Fatalf("call %s stands twice:\n%s", c.ID, raw)
			}
			args[c.ID] = c.Function.Arguments
		}
		if m.Role == "tool" {
			if args[m.ToolCallID] != `{"n":`+m.Content+`}` {
				t.Fatalf("%s answers %s:\n%s", m.Content, args[m.ToolCallID], raw)
			}
			results = append(results, m.Content)
		}
	}
	if len(results) != len(calls) || strings.Join(said, "|") != strings.Join(texts, "|") {
		t.Fatalf("%d results of %d, texts %q of %q:\n%s", len(results), len(calls), said, texts, raw)
	}
}

// A client that joins at any event ends up with the same messages. Events without repeated or missing ids are sent unchanged.
func TestNamesFollowAnySnapshot(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		runs, _, _ := reusingThread(t)
		var events []event.Record
		for _, run := range runs {
			for _, raw := range run {
				events = append(events, event.Record{Raw: []byte(raw)})
			}
		}
		cut := rapid.IntRange(1, len(events)).Draw(t, "cut")
		all, rest := projection.NamesOf(projection.New(projection.KindTranscript)), projection.NamesOf(projection.FoldAll(projection.KindTranscript, events[:cut]))
		again, inRecords := projection.NamesOf(projection.New(projection.KindTranscript)), projection.NamesOf(projection.New(projection.KindTranscript))
		for i, r := range events {
			want := all.Event(r.Raw)
			if i >= cut {
				if got := rest.Event(r.Raw); !bytes.Equal(got, want) {
					t.Fatalf("event %d after a snapshot at %d:\n got %s\nwant %s", i, cut, got, want)
				}
			}
			record := func(raw []byte) []byte { return fmt.Appendf(nil, `{"v":1,"seq":%d,"chunk":%s}`, i, raw) }
			if got := inRecords.Event(record(r.Raw)); !bytes.Equal(got, record(want)) {
				t.Fatalf("in a record:\n got %s\nwant %s", got, record(want))
			}
			if got := again.Event(want); !bytes.Equal(got, want) {
				t.Fatalf("unique ids are replaced: %s becomes %s", want, got)
			}
		}
	})
	for _, r := range corpus.OfAgents(t) {
		names := projection.NamesOf(projection.New(projection.KindTranscript))
		for _, e := range r.Events {
			got := names.Event(e)
			if lackedID := bytes.Contains(got, []byte(projection.UnnamedPrefix)); !lackedID && &got[0] != &e[0] { // the event itself, not a copy
				t.Errorf("%s: %s becomes %s", r.Name, e, got)
			}
		}
	}
}
