package projection_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/prompt"
)

const withdrawing = `,"metadata":{"runlog.withdrawn":true}`

func eventLines(text string) (events []json.RawMessage) {
	for line := range strings.Lines(strings.TrimSpace(text)) {
		events = append(events, json.RawMessage(strings.TrimSpace(line)))
	}
	return events
}

func textEvents(id, text, end string) string {
	return fmt.Sprintf(`{"type":"TEXT_MESSAGE_START","messageId":%[1]q}
		{"type":"TEXT_MESSAGE_CONTENT","messageId":%[1]q,"delta":%[2]q}
		{"type":"TEXT_MESSAGE_END","messageId":%[1]q%[3]s}`+"\n", id, text, end)
}

func callEvents(id, parent, end string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_START","toolCallId":%[1]q,"toolCallName":"f"%[2]s}
		{"type":"TOOL_CALL_END","toolCallId":%[1]q%[3]s}`+"\n", id, parent, end)
}

func TestWithdrawal(t *testing.T) {
	t.Parallel()
	const (
		inM      = `,"parentMessageId":"m"`
		result   = `{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":"c","content":"x"}` + "\n"
		nextRun  = `{"type":"RUN_FINISHED"}` + "\n"
		callJSON = `{"id":"c","type":"function","function":{"name":"f","arguments":""}}`
	)
	for _, c := range []struct {
		name, events, want string
		calls              int
	}{
		{"text", textEvents("a", "1", "") + textEvents("m", "half", withdrawing), `[{"id":"a","role":"assistant","content":"1"}]`, 0},
		{"only true withdraws", textEvents("m", "1", `,"metadata":{"runlog.withdrawn":"true"}`),
			`[{"id":"m","role":"assistant","content":"1","metadata":{"runlog.withdrawn":"true"}}]`, 0},
		{"an escaped name", textEvents("m", "1", `,"metadata":{"runlog\u002ewithdr\u0061wn":true}`), `[]`, 0},
		{"the id again", textEvents("m", "half", withdrawing) + textEvents("m", "new", ""), `[{"id":"m","role":"assistant","content":"new"}]`, 0},
		{"a call with its own message", callEvents("c", "", withdrawing), `[]`, 0},
		{"the id of a call again", callEvents("c", "", withdrawing) + callEvents("c", "", ""), `[{"id":"c","role":"assistant","toolCalls":[` + callJSON + `]}]`, 1},
		{"a call again in another message", callEvents("c", "", withdrawing) + callEvents("c", inM, ""), `[{"id":"m","role":"assistant","toolCalls":[` + callJSON + `]}]`, 1},
		{"a call again whose message has stayed", callEvents("c", "", withdrawing) + textEvents("c", "1", "") + callEvents("c", "", ""),
			`[{"id":"c","role":"assistant","content":"1"},{"id":"c--2","role":"assistant","toolCalls":[` + callJSON + `]}]`, 1},
		{"a call of a text", textEvents("m", "1", "") + callEvents("c", inM, withdrawing), `[{"id":"m","role":"assistant","content":"1"}]`, 0},
		{"the text of a call", callEvents("c", inM, "") + textEvents("m", "half", withdrawing), `[{"id":"m","role":"assistant","toolCalls":[` + callJSON + `]}]`, 1},
		{"the result that the cluster writes at the end", callEvents("c", "", withdrawing) + result, `[]`, 0},
		{"a result before the end", `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f"}` + "\n" + result +
			`{"type":"TOOL_CALL_END","toolCallId":"c"` + withdrawing + `}`, `[]`, 0},
		{"an id of an earlier run", textEvents("m", "1", "") + nextRun + `{"type":"RUN_STARTED"}` + "\n" + textEvents("m", "half", withdrawing),
			`[{"id":"m","role":"assistant","content":"1"}]`, 0},
		{"a client sends it back", textEvents("m", "half", withdrawing) + callEvents("c", "", withdrawing) + nextRun +
			`{"type":"RUN_STARTED","input":{"messages":[{"id":"m","role":"assistant","content":"half"},{"id":"c","role":"assistant","toolCalls":[` + callJSON + `]},` +
			`{"id":"r","role":"tool","toolCallId":"c","content":"x"},{"id":"u","role":"user","content":"and?"}]}}`, `[{"id":"u","role":"user","content":"and?"}]`, 0},
		{"the host brings it back", callEvents("c", "", withdrawing) + `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"c","role":"assistant","toolCalls":[` + callJSON + `]}]}` + "\n" + result,
			`[{"id":"c","role":"assistant","toolCalls":[` + callJSON + `]},{"id":"r","role":"tool","content":"x","toolCallId":"c"}]`, 0},
	} {
		run := foldtest.Records(eventLines(c.events))
		transcript := projection.FoldAll(projection.KindTranscript, run)
		if got := transcript.AppendJSON(nil); string(got) != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
		if got := projection.FoldAll(projection.KindTools, run).AppendJSON(nil); strings.Count(string(got), `"toolCallId"`) != c.calls {
			t.Errorf("%s: the tool history is %s, want %d calls", c.name, got, c.calls)
		}
		if envelope, err := prompt.Envelope(transcript, prompt.DefaultEnvelopeChars, prompt.EnvelopeText); err != nil || strings.Contains(envelope.Text, "half") {
			t.Errorf("%s: the envelope is %q, %v", c.name, envelope.Text, err)
		}
	}
}

func TestOutlineMarksWithdrawals(t *testing.T) {
	t.Parallel()
	var got struct {
		Messages []struct {
			StartedOffset, LastOffset int
			Withdrawn                 bool
		}
	}
	run := foldtest.Records(eventLines(textEvents("m", "half", withdrawing) + textEvents("m", "new", "")))
	if err := json.Unmarshal(projection.FoldAll(projection.KindOutline, run).AppendJSON(nil), &got); err != nil {
		t.Fatal(err)
	}
	if s := fmt.Sprint(got.Messages); s != "[{0 2 true} {3 5 false}]" {
		t.Errorf("messages: %s", s)
	}
}

// attempt is a text, a reasoning message or a call: the events from its START to its END, and perhaps a result.
type attempt struct {
	events    []string
	end       int // the index of the END
	withdrawn bool
}

func drawAttempt(t *rapid.T, n int) attempt {
	a := attempt{withdrawn: rapid.Bool().Draw(t, "withdrawn")}
	end := ""
	if a.withdrawn {
		end = withdrawing
	}
	add := func(format string, args ...any) {
		a.events = append(a.events, fmt.Sprintf(`{"type":"`+format+"}", args...))
	}
	kind := rapid.SampledFrom([]string{"TEXT_MESSAGE", "REASONING_MESSAGE", "TOOL_CALL"}).Draw(t, "kind")
	id, delta := fmt.Sprintf(`"messageId":"m%d"`, n), "CONTENT"
	if kind == "TOOL_CALL" {
		id, delta = fmt.Sprintf(`"toolCallId":"c%d"`, n), "ARGS"
		add(`TOOL_CALL_START",%s,"toolCallName":"f"`, id)
	} else {
		add(`%s_START",%s`, kind, id)
	}
	for i := range rapid.IntRange(0, 2).Draw(t, "deltas") {
		add(`%s_%s",%s,"delta":"%d.%d"`, kind, delta, id, n, i)
	}
	a.end = len(a.events)
	add(`%s_END",%s%s`, kind, id, end)
	if kind == "TOOL_CALL" && rapid.Bool().Draw(t, "result") {
		add(`TOOL_CALL_RESULT",%s,"messageId":"r%d","content":"x"`, id, n)
	}
	return a
}

// At each offset, the transcript and the tool history are those of a run without the attempts that were withdrawn before
// it. The attempts run at the same time.
func TestWithdrawnAttemptsLeaveNoTrace(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		attempts := make([]attempt, rapid.IntRange(1, 8).Draw(t, "attempts"))
		var order []int // for each event: its attempt
		for i := range attempts {
			attempts[i] = drawAttempt(t, i)
			order = append(order, slices.Repeat([]int{i}, len(attempts[i].events))...)
		}
		order = rapid.Permutation(order).Draw(t, "order")
		var run []event.Record
		sent := make([]int, len(attempts))
		for offset, i := range order {
			run = append(run, event.Record{Offset: event.Offset(offset), Raw: []byte(attempts[i].events[sent[i]])})
			sent[i]++
			rest := slices.DeleteFunc(slices.Clone(run), func(r event.Record) bool {
				of := order[r.Offset]
				return attempts[of].withdrawn && sent[of] > attempts[of].end
			})
			for _, kind := range []projection.Kind{projection.KindTranscript, projection.KindTools} {
				got, want := projection.FoldAll(kind, run), projection.FoldAll(kind, rest)
				if a, b := got.AppendJSON(nil), want.AppendJSON(nil); string(a) != string(b) || got.Size() != want.Size() {
					t.Fatalf("%s after %d events:\n got %s (size %d)\nwant %s (size %d)", kind, len(run), a, got.Size(), b, want.Size())
				}
			}
		}
	})
}
