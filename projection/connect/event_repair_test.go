package connect

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// These are the kinds of corrections. Each line is an event for [foldtest.Expand]. With "-" it is only in the run, and with "+"
// only the client gets it. The usual RUN_STARTED is not written. test/agui tests Joined with the published client.
func TestJoinedClientsGetEventsThatPairUp(t *testing.T) {
	t.Parallel()
	foldtest.EachScript(t, "testdata/joined.txtar", func(t *testing.T, lines []string) {
		if !strings.Contains(lines[0], "RUN_STARTED") {
			lines = append([]string{"RUN_STARTED threadId=t runId=r"}, lines...)
		}
		client, transcript := Join("r", "t", projection.New(projection.KindTranscript)), projection.New(projection.KindTranscript)
		var got, want [][]byte
		for _, line := range lines {
			raw := foldtest.Expand(strings.TrimLeft(line, "+-"))
			if line[0] != '-' {
				want = append(want, raw)
			}
			if line[0] == '+' {
				continue
			}
			if transcript.Apply(event.Record{Raw: raw}); Withdraws(raw) {
				got = append(got, client.Withdrawal(raw, transcript)...)
			} else {
				got = append(got, client.Event(raw)...)
			}
		}
		if foldtest.Lines(got) != foldtest.Lines(want) {
			t.Errorf("got\n%s\nwant\n%s", foldtest.Lines(got), foldtest.Lines(want))
		}
	})
}

// Events that the client can read are sent as they were stored, byte for byte.
func TestJoinedClientsGetTheStoredBytes(t *testing.T) {
	t.Parallel()
	events := []string{
		`{"type":"RUN_STARTED", "threadId":"t","runId":"r","input":{"threadId":"t","runId":"r","messages":[]}}`,
		`{"type":"TEXT_MESSAGE_START","messageId":"m" ,"unknown":12345678901234567890}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\ud83d"}`,
		`{"type":"TEXT_MESSAGE_END","messageId":"m"}`, `{"type":"NOVELTY", "a":1}`, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"f"}`,
		`{"type":"TOOL_CALL_CHUNK", "delta":"{}"}`, `{"type":"STEP_STARTED","stepName":"s"}`, `{"type":"STEP_FINISHED" ,"stepName":"s"}`,
		`{"type":"TEXT_MESSAGE_CHUNK","messageId":"n","subagentRunId":"a"}`, `{"type":"TOOL_CALL_CHUNK", "toolCallId":"d","toolCallName":"f","parentMessageId":"n"}`,
		`{"type":"RUN_FINISHED","threadId":"t","runId":"r" }`,
	}
	for at := range events {
		var before []event.Record
		for _, e := range events[:at] {
			before = append(before, event.Record{Raw: []byte(e)})
		}
		transcript, state := foldAll(projection.KindTranscript, before), foldAll(projection.KindState, before)
		var told [][]byte
		if at > 0 {
			told = CatchUp("r", "t", transcript, state, nil)
		}
		client := Join("r", "t", transcript)
		for _, e := range told {
			if got := foldtest.Lines(client.Tell(e)); got != string(e) {
				t.Fatalf("joined at %d: the snapshot's %s became %s", at, e, got)
			}
		}
		for _, e := range events[at:] {
			if got := foldtest.Lines(client.Event([]byte(e))); got != e {
				t.Fatalf("joined at %d: %s became %s", at, e, got)
			}
		}
	}
}

func foldAll(kind projection.Kind, rs []event.Record) projection.Fold {
	f := projection.New(kind)
	for _, r := range rs {
		f.Apply(r)
	}
	return f
}
