package projection

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

func foldAll(kind Kind, rs []event.Record) Fold {
	f := New(kind)
	for _, r := range rs {
		f.Apply(r)
	}
	return f
}

func TestHandMadeRuns(t *testing.T) { compareCorpus(t, corpus.HandMade(t), 50) }

func TestRunsOfAgents(t *testing.T) {
	want := 24
	if corpus.Recorded(t) != nil {
		want += 207
	}
	compareCorpus(t, corpus.OfAgents(t), want)
}

// With the same unique ids, the folds give the same messages as the published client at the end of each run. For the
// runs written by hand, this is the client with its enforcement. For the other runs, it is the client without it,
// because most recorded runs lack fields that the enforcement requires. The runs are not verified, so all events count, also
// those after a first terminal event, which the log itself would reject. Where the client fails, the fold ignores only
// the event that caused it.
func compareCorpus(t *testing.T, runs []corpus.Run, want int) {
	t.Parallel()
	golden, err := os.ReadFile("testdata/corpus-runs.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	ends := map[string]string{}
	for line := range bytes.Lines(golden) {
		var run struct{ Name, End string }
		if err := json.Unmarshal(line, &run); err != nil {
			t.Fatal(err)
		}
		ends[run.Name] = run.End
	}
	if len(runs) != want {
		t.Errorf("the corpus has %d runs, want %d", len(runs), want)
	}
	for _, r := range runs {
		got := inClientOrder(t, foldAll(KindTranscript, foldtest.Records(r.Events)), foldAll(KindLevel15Transcript, withNames(NamesOf(New(KindTranscript)), foldtest.Records(r.Events))))
		if digest(t, knownToClients(t, got)) != ends[r.Name] {
			t.Errorf("%s: the client holds something else than %s", r.Name, got)
		}
	}
}

// withNames returns records with the ids that a client gets. Level 15 gives no id to a message without one.
func withNames(names *Names, rs []event.Record) []event.Record {
	rs = slices.Clone(rs)
	for i := range rs {
		rs[i].Raw = names.Event(rs[i].Raw)
	}
	return rs
}

// inClientOrder returns the messages of a transcript in the order that level 15 shares with the published client. It fails if
// their content differs. TestProjectionsAgree in package proptest checks the transcript's own order.
func inClientOrder(t testing.TB, transcript, level15 Fold) []byte {
	t.Helper()
	got, want := transcript.AppendJSON(nil), level15.AppendJSON(nil)
	sorted := func(list []byte) [][]byte { return slices.SortedFunc(slices.Values(elementsOf(list)), bytes.Compare) }
	if !slices.EqualFunc(sorted(got), sorted(want), bytes.Equal) || !transcript.(*transcriptFold).hasSnapshot && !bytes.Equal(got, want) {
		t.Errorf("the transcript is\n%s\nbut at level 15\n%s", got, want)
	}
	return want
}

// The log of a single run ends at its first terminal event. Events that were recorded after it change no message.
func TestCorpusUpToTheFirstTerminal(t *testing.T) {
	t.Parallel()
	for _, r := range corpus.OfAgents(t) {
		f := New(KindTranscript)
		for _, rec := range foldtest.Records(r.Events) {
			f.Apply(rec)
			if bytes.Contains(rec.Raw, []byte(`"RUN_FINISHED"`)) || bytes.Contains(rec.Raw, []byte(`"RUN_ERROR"`)) {
				break
			}
		}
		if got, want := f.AppendJSON(nil), foldAll(KindTranscript, foldtest.Records(r.Events)).AppendJSON(nil); !bytes.Equal(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", r.Name, got, want)
		}
	}
}

// ownRun is a run of testdata/runs, or the runs of a thread of testdata/threads. Its client part contains the published
// client's messages and state after each event. test/agui writes it ("npm run golden").
type ownRun struct {
	name    string
	Records []event.Record
	client  [][]byte // {"messages":…,"state":…}, up to where the client gives up
}

func ownRuns(t testing.TB) []ownRun {
	t.Helper()
	files, err := filepath.Glob("testdata/*s/*.txtar")
	files = slices.DeleteFunc(files, func(f string) bool { return strings.Contains(f, "tools") })
	if err != nil || len(files) == 0 {
		t.Fatalf("no runs in testdata: %v", err)
	}
	var runs []ownRun
	for _, file := range files {
		a, err := txtar.ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		r := ownRun{name: filepath.Base(file)}
		for _, part := range a.Files {
			lines := bytes.Split(bytes.TrimSpace(part.Data), []byte("\n"))
			switch part.Name {
			case "events":
				for i, l := range lines {
					r.Records = append(r.Records, event.Record{Offset: event.Offset(i), Time: event.Time(1000 + i), Raw: l})
				}
			case "client":
				r.client = lines
			}
		}
		runs = append(runs, r)
	}
	return runs
}

func TestEveryPrefixIsWhatTheClientHolds(t *testing.T) {
	t.Parallel()
	for _, r := range ownRuns(t) {
		transcript, level15, state := New(KindTranscript), New(KindLevel15Transcript), New(KindState)
		want := []byte("{}")
		for i, line := range r.client {
			if string(line) == "error" {
				break
			}
			if string(line) != "=" {
				want = line
			}
			transcript.Apply(r.Records[i])
			level15.Apply(r.Records[i])
			state.Apply(r.Records[i])
			got := append([]byte(`{"messages":`), inClientOrder(t, transcript, level15)...)
			got = state.AppendJSON(append(got, `,"state":`...))
			foldtest.SameJSON(t, r.name+" after "+string(r.Records[i].Raw), knownToClients(t, append(got, '}')), want, true)
		}
		if gaveUp := string(r.client[len(r.client)-1]) == "error"; !gaveUp && len(r.client) != len(r.Records) {
			t.Errorf("%s: %d events, but the client's part has %d lines: run npm run golden", r.name, len(r.Records), len(r.client))
		}
	}
}

// Numbers that JavaScript would round are kept exactly.
func TestBytesSurvive(t *testing.T) {
	t.Parallel()
	for _, r := range ownRuns(t) {
		var all []byte
		for _, kind := range []Kind{KindTranscript, KindState, KindTools} {
			for i := range r.Records {
				all = foldAll(kind, r.Records[:i+1]).AppendJSON(all)
			}
		}
		for _, number := range []string{"12345678901234567890", "1.50", "1e2", "-0.0"} {
			for _, rec := range r.Records {
				if strings.Contains(string(rec.Raw), ":"+number) && !strings.Contains(string(all), ":"+number) {
					t.Errorf("%s: %s is lost", r.name, number)
				}
			}
		}
	}
}

func foldRaw(events ...string) Fold {
	f := New(KindTranscript)
	for _, raw := range events {
		f.Apply(event.Record{Raw: []byte(raw)})
	}
	return f
}

func snapshotOf(messages ...string) Fold {
	return foldRaw(`{"type":"MESSAGES_SNAPSHOT","messages":[` + strings.Join(messages, ",") + `]}`)
}
