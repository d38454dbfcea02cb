package projection_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A client that has the messages of an earlier part of the thread and connects again gets all messages of the thread in
// the right order.
func TestConnectHoldingMessages(t *testing.T) {
	t.Parallel()
	cleared := 0
	for _, r := range projection.OwnRuns(t) {
		for from := range r.Records {
			for cut := max(1, from); cut <= len(r.Records); cut++ {
				cleared += checkConnect(t, r.Records, from, cut)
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
	joined := projection.FoldAll(projection.KindTranscript, run[:from])
	var held []string
	for m := range projection.ViewOf(joined).Messages() {
		if m.Role != chat.RoleActivity { // which a client does not tell
			held = append(held, jsonbytes.KeyOf(m.ID))
		}
	}
	transcript := projection.FoldAll(projection.KindTranscript, run[:cut])
	events := connect.CatchUp("r", "t", transcript, projection.FoldAll(projection.KindState, run[:cut]), held)
	for _, raw := range events {
		projection.TakeAsClient(joined, raw)
	}
	if !bytes.Equal(projection.Arranged(joined), projection.Arranged(transcript)) && !projection.DisplayOnly(joined, transcript) {
		t.Fatalf("holding %d, joined at %d by\n%s\n got %s\nwant %s", from, cut, bytes.Join(events, []byte("\n")), joined.AppendJSON(nil), transcript.AppendJSON(nil))
	}
	return bytes.Count(bytes.Join(events, nil), []byte("MESSAGES_SNAPSHOT")) - 1
}

// A client drops its messages only if their order is wrong. Then it also drops the activities between them.
func TestConnectClearsOnlyAWrongOrder(t *testing.T) {
	t.Parallel()
	transcript := projection.SnapshotOf(`{"id":"a","role":"user"}`, `{"id":"plan","role":"activity"}`, `{"id":"b","role":"user"}`)
	for known, clears := range map[string]bool{"a b": false, "a removed b": false, "b": true, "b a": true} {
		got := foldtest.Lines(connect.CatchUp("r", "t", transcript, nil, strings.Fields(known)))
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
		if got := string(connect.End("r", "t", []byte(c.terminal), c.pending)); got != c.want {
			t.Errorf("after %s with %s pending: %s, want %s", c.terminal, c.pending, got, c.want)
		}
	}
	twice := projection.FoldAll(projection.KindTranscript, []event.Record{{Raw: []byte(`{"type":"TEXT_MESSAGE_START","messageId":"m"}`)}})
	if n := len(connect.CatchUp("r", "t", twice, nil, []string{"m", "m"})); n != 3+1 {
		t.Errorf("a client that holds one message twice is sent %d events", n)
	}
	got := connect.Empty("r", "t")
	if len(got) != 2 || string(got[0]) != `{"type":"RUN_STARTED","threadId":"t","runId":"r"}` || string(got[1]) != `{"type":"RUN_FINISHED","threadId":"t","runId":"r"}` {
		t.Errorf("%s", got)
	}
}
