package projection_test

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// A script in testdata/script states one rule. Its lines are events for [foldtest.Expand], or checks `> VIEW PATH JSON`: after
// the events so far, the [view] has this JSON at this path of gjson. The events must also give the same folds in a
// [WholeRun], and from a checkpoint at any offset.
func TestScripts(t *testing.T) {
	t.Parallel()
	foldtest.EachScript(t, "testdata/script/*.txtar", func(t *testing.T, lines []string) {
		var events []json.RawMessage
		for _, line := range lines {
			check := strings.SplitN(line, " ", 4)
			if check[0] != ">" {
				events = append(events, foldtest.Expand(line))
			} else if all := view(t, check[1], foldtest.Records(events)); !json.Valid(all) || gjson.GetBytes(all, check[2]).Raw != check[3] {
				t.Errorf("%s\ngot %s\n in %s", line, gjson.GetBytes(all, check[2]).Raw, all)
			}
		}
		projection.CompareWholeRun(t, foldtest.Records(events), 1, math.MaxInt)
		for cut := range len(events) + 1 {
			for _, kind := range projection.Kinds {
				projection.CheckCut(t, kind, foldtest.Records(events), cut)
			}
		}
	})
}

// view returns the fold with this name as JSON, or something else that the package computes from a thread's records.
func view(t *testing.T, name string, rs []event.Record) []byte {
	if i := slices.IndexFunc(projection.Kinds, func(k projection.Kind) bool { return k.String() == name }); i >= 0 {
		return projection.FoldThread(projection.Kinds[i], rs).AppendJSON(nil)
	}
	transcript, last := projection.FoldThread(projection.KindTranscript, rs), rs[len(rs)-1].Raw
	var values []any
	switch name, id, _ := strings.Cut(name, ":"); name {
	case "named": // the last event, with unique ids
		return projection.NamesOf(projection.FoldThread(projection.KindTranscript, rs[:len(rs)-1])).Event(last)
	case "removals": // each run has its number as its id
		branch := projection.ThreadFold{Folds: []projection.Fold{transcript}}
		for number := range uint64(len(rs)) {
			branch.Runs = append(branch.Runs, projection.ThreadRun{RunID: event.RunID(fmt.Sprint(number)), Number: number})
		}
		return projection.AppendRemovals(nil, &branch)
	case "prelude": // without its RUN_STARTED
		for _, raw := range connect.Prelude("r", "t", transcript, nil)[1:] {
			values = append(values, json.RawMessage(raw))
		}
	case "call": // by the id in an event, and by the id in the transcript
		values = []any{projection.CallOfEvent(transcript, id), projection.CallWithID(transcript, id)}
	case "interrupts": // of the last event
		for _, i := range gjson.GetBytes(last, "outcome.interrupts").Array() {
			raised := []event.Interrupt{{InterruptID: i.Get("id").Str, Interrupt: []byte(i.Raw)}}
			projection.NameInterrupts(transcript, raised)
			values = append(values, raised[0].Interrupt)
		}
	case "reading":
		reading := projection.NewReading(1)
		for _, r := range rs {
			reading.Apply(r)
		}
		for m := range reading.Messages() {
			source := [...]string{projection.SourceStream: "stream", projection.SourceTurn: "turn", projection.SourceHistory: "history"}[m.Source]
			values = append(values, map[string]any{"offset": m.Offset, "source": source, "texts": foldtest.Lines(m.Texts)})
		}
	default:
		t.Fatalf("no view %q", name)
	}
	raw, err := json.Marshal(values)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}
