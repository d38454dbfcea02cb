package projection

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// foldThread processes the events of a thread. Each RUN_STARTED begins a run, and its offsets start at 0.
func foldThread(kind Kind, rs []event.Record) Fold {
	f := New(kind)
	n, first := 0, 0
	for i, r := range rs {
		if bytes.Contains(r.Raw, []byte(`"RUN_STARTED"`)) {
			n++
			first = i
			BeginRun(f, event.RunID(fmt.Sprintf("r%d", n)))
		}
		r.Offset -= event.Offset(first)
		f.Apply(r)
	}
	return f
}

// Each archive in testdata/threads contains the events of a thread's runs and the client's messages after each of them.
// -update writes two more parts: "history" with one message in each line, and "calls".
func TestThreads(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/threads/*.txtar")
	if len(files) < 19 {
		t.Fatalf("%d threads", len(files))
	}
	for _, file := range files {
		a, err := txtar.ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		part := func(name string) *[]byte {
			for i := range a.Files {
				if a.Files[i].Name == name {
					return &a.Files[i].Data
				}
			}
			a.Files = append(a.Files, txtar.File{Name: name})
			return &a.Files[len(a.Files)-1].Data
		}
		var events []json.RawMessage
		for line := range bytes.SplitSeq(bytes.TrimSpace(*part("events")), []byte("\n")) {
			events = append(events, line)
		}
		transcript := foldThread(KindTranscript, foldtest.Records(events))
		history := lines(foldtest.RawLines(History(transcript)))
		var calls []json.RawMessage
		if err := json.Unmarshal(foldThread(KindTools, foldtest.Records(events)).AppendJSON(nil), &calls); err != nil {
			t.Fatal(err)
		}
		if *update {
			*part("history"), *part("calls") = history, lines(foldtest.RawLines(calls))
			if err := os.WriteFile(file, txtar.Format(a), 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if got, want := history, *part("history"); !bytes.Equal(got, want) {
			t.Errorf("%s: history\n%s\nwant\n%s", file, got, want)
		}
		if got, want := lines(foldtest.RawLines(calls)), *part("calls"); !bytes.Equal(got, want) {
			t.Errorf("%s: calls\n%s\nwant\n%s", file, got, want)
		}
	}
}

func lines(ls [][]byte) []byte {
	if len(ls) == 0 {
		return nil
	}
	return append(bytes.Join(ls, []byte("\n")), '\n')
}

// The transcript of a thread's runs, with BeginRun between them, is the same as for one stream with all events. The
// client gets such a stream.
func TestThreadIsWhatTheClientHolds(t *testing.T) {
	t.Parallel()
	for _, r := range ownRuns(t) {
		want := foldAll(KindTranscript, r.Records).AppendJSON(nil)
		if got := foldThread(KindTranscript, r.Records).AppendJSON(nil); !bytes.Equal(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", r.name, got, want)
		}
	}
}

// For any runs, a history has no flaw and contains every id of the transcript. If the transcript has no flaw, both are
// the same.
func TestHistory(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) { checkHistory(t, foldtest.AnyRun(t)) })
}

// TestHistoryPairsRepeatedCalls: the result of a call comes after the first message of the history that made the call.
// This also holds if the client's first such message is omitted or has no id.
func TestHistoryPairsRepeatedCalls(t *testing.T) {
	t.Parallel()
	for _, run := range [][]string{
		{
			`{"type":"RUN_STARTED","input":{"messages":[{"id":"a","role":"tool","toolCallId":"a","content":"r"}]}}`,
			`{"type":"TOOL_CALL_START","toolCallId":"a","toolCallName":"f"}`, // by a message a, which stands already
			`{"type":"RUN_STARTED","input":{"messages":[{"id":"b","role":"assistant","toolCalls":[{"id":"a","type":"function","function":{"name":"f","arguments":"{"}}]}]}}`,
		},
		{
			`{"type":"MESSAGES_SNAPSHOT","messages":[{"role":"user","content":"u"},{"id":"r","role":"tool","toolCallId":"c","content":"r"},` +
				`{"role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":"{}"}}]}]}`,
		},
	} {
		var raws []json.RawMessage
		for _, raw := range run {
			raws = append(raws, json.RawMessage(raw))
		}
		checkHistory(t, foldtest.Records(raws))
	}
}

func TestHistoryOfTheCorpus(t *testing.T) {
	t.Parallel()
	for _, r := range corpus.OfAgents(t) {
		checkHistory(t, foldtest.Records(r.Events))
	}
}

func checkHistory(t foldtest.Fataler, run []event.Record) {
	f := foldThread(KindTranscript, run)
	transcript, history := f.AppendJSON(nil), AppendHistory(nil, f)
	was, is := foldtest.DecodeMessages(t, transcript), foldtest.DecodeMessages(t, history)
	if s := foldtest.Flaw(is); s != "" {
		t.Fatalf("%s:\n%s", s, history)
	}
	seen := map[string]bool{}
	for _, m := range is {
		if m.ID != nil {
			seen[*m.ID] = true
		}
	}
	for _, m := range was {
		if m.ID != nil && !seen[*m.ID] {
			t.Fatalf("%s is lost:\n%s", *m.ID, history)
		}
	}
	retold := len(strings.Join(arguments(was), "")) != len(strings.Join(arguments(is), ""))
	if foldtest.Flaw(was) == "" && !retold && !bytes.Equal(transcript, history) {
		t.Fatalf("got %s\nwant %s", history, transcript)
	}
	if again := f.AppendJSON(nil); !bytes.Equal(again, transcript) {
		t.Fatalf("reading the history changed the fold")
	}
}

func arguments(msgs []foldtest.HistoryMessage) (args []string) {
	for _, m := range msgs {
		for _, c := range m.ToolCalls {
			args = append(args, c.Function.Arguments)
		}
	}
	return args
}
