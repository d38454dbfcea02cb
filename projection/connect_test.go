package projection

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A client that has the messages of an earlier part of the thread and connects again gets all messages of the thread in
// the right order.
func TestConnectHoldingMessages(t *testing.T) {
	t.Parallel()
	cleared := 0
	for _, r := range ownRuns(t) {
		for from := range r.records {
			for cut := max(1, from); cut <= len(r.records); cut++ {
				cleared += checkConnect(t, r.records, from, cut)
			}
		}
	}
	if cleared == 0 {
		t.Error("no case needs the client to let go of anything")
	}
	rapid.Check(t, func(t *rapid.T) {
		run := foldtest.Records(foldtest.LegalRun(t))
		cut := rapid.IntRange(1, len(run)).Draw(t, "cut")
		checkConnect(t, run, rapid.IntRange(0, cut).Draw(t, "from"), cut)
	})
}

// checkConnect gives a client the messages of the events from first on, and then lets it join at cut.
func checkConnect(t foldtest.Fataler, run []event.Record, from, cut int) (cleared int) {
	joined := foldAll(KindTranscript, run[:from])
	var held []string
	for _, m := range joined.(*transcriptFold).conv.list() {
		if m.Role != chat.RoleActivity { // which a client does not tell
			held = append(held, jsonbytes.KeyOf(m.ID))
		}
	}
	transcript := foldAll(KindTranscript, run[:cut])
	events := Connect("r", "t", transcript, foldAll(KindState, run[:cut]), held)
	for _, raw := range events {
		takeAsClient(joined, raw)
	}
	if !bytes.Equal(arranged(joined), arranged(transcript)) && !displayOnly(joined, transcript) {
		t.Fatalf("holding %d, joined at %d by\n%s\n got %s\nwant %s", from, cut, bytes.Join(events, []byte("\n")), joined.AppendJSON(nil), transcript.AppendJSON(nil))
	}
	return bytes.Count(bytes.Join(events, nil), []byte("MESSAGES_SNAPSHOT")) - 1
}

// displayOnly reports whether two transcripts differ only in data that a client keeps itself: reasoning and activities
// that a snapshot does not contain, and messages without an id or with a repeated one.
func displayOnly(a, b Fold) bool {
	own := func(f Fold) (ids []string, odd bool) {
		c := &f.(*transcriptFold).conv
		for _, m := range c.list() {
			if m.Role != chat.RoleReasoning && m.Role != chat.RoleActivity {
				ids = append(ids, jsonbytes.KeyOf(m.ID))
			}
		}
		return ids, c.byID[jsonbytes.AbsentID] != nil
	}
	x, odd := own(a)
	y, odder := own(b)
	display := len(x) != a.(*transcriptFold).conv.len || len(y) != b.(*transcriptFold).conv.len
	return odd || odder || display && slices.Equal(x, y)
}

// A client drops its messages only if their order is wrong. Then it also drops the activities between them.
func TestConnectClearsOnlyAWrongOrder(t *testing.T) {
	t.Parallel()
	transcript := snapshotOf(`{"id":"a","role":"user"}`, `{"id":"plan","role":"activity"}`, `{"id":"b","role":"user"}`)
	for known, clears := range map[string]bool{"a b": false, "a removed b": false, "b": true, "b a": true} {
		got := foldtest.Lines(Connect("r", "t", transcript, nil, strings.Fields(known)))
		if strings.Contains(got, `"authoritativeActivityTypes":null`) != clears {
			t.Errorf("a client with %q gets\n%s", known, got)
		}
	}
}

func TestConnectEnd(t *testing.T) {
	t.Parallel()
	i := json.RawMessage(`{"id":"i1","reason":"confirmation"}`)
	waiting := `{"type":"RUN_FINISHED","threadId":"t","runId":"r","outcome":{"type":"interrupt","interrupts":[{"id":"i1","reason":"confirmation"}]}}`
	for _, c := range []struct {
		terminal string
		pending  []json.RawMessage
		want     string
	}{
		{`{"type":"RUN_FINISHED","outcome":{"type":"success"}}`, nil, `{"type":"RUN_FINISHED","outcome":{"type":"success"}}`},
		{`{"type":"RUN_ERROR","message":"m"}`, nil, `{"type":"RUN_ERROR","message":"m"}`},
		{waiting, []json.RawMessage{i}, waiting},
		{waiting, []json.RawMessage{i, i}, strings.Replace(waiting, "[", "["+string(i)+",", 1)},
		{waiting, nil, `{"type":"RUN_FINISHED","threadId":"t","runId":"r"}`},
		{`{"type":"RUN_ERROR","message":"m"}`, []json.RawMessage{i}, waiting},
	} {
		if got := string(ConnectEnd("r", "t", []byte(c.terminal), c.pending)); got != c.want {
			t.Errorf("after %s with %s pending: %s, want %s", c.terminal, c.pending, got, c.want)
		}
	}
	twice := foldAll(KindTranscript, []event.Record{{Raw: []byte(`{"type":"TEXT_MESSAGE_START","messageId":"m"}`)}})
	if n := len(Connect("r", "t", twice, nil, []string{"m", "m"})); n != 3+1 {
		t.Errorf("a client that holds one message twice is sent %d events", n)
	}
	got := ConnectEmpty("r", "t")
	if len(got) != 2 || string(got[0]) != `{"type":"RUN_STARTED","threadId":"t","runId":"r"}` || string(got[1]) != `{"type":"RUN_FINISHED","threadId":"t","runId":"r"}` {
		t.Errorf("%s", got)
	}
}
