package projection

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

type outline struct {
	Epochs   []struct{ Epoch, StartedOffset, StartedAt uint64 }
	Activity []struct{ StartedOffset, StartedAt, LastAt uint64 }
	Messages []struct {
		MessageID, Role                              string
		StartedOffset, StartedAt, LastOffset, LastAt uint64
	}
}

func outlineOf(t foldtest.Fataler, records []event.Record) (o outline) {
	if err := json.Unmarshal(foldAll(KindOutline, records).AppendJSON(nil), &o); err != nil {
		t.Fatalf("%v", err)
	}
	return o
}

// The activity has every event in exactly one group. The groups are in order, and no silence that is long compared
// with the busy time is lost.
func TestOutlineActivity(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		gaps := rapid.SliceOfN(rapid.SampledFrom([]int{0, 1, 2, 7, 40, 3_600_000}), 1, 4000).Draw(t, "gaps")
		var records []event.Record
		now, busy := event.Time(1000), event.Time(0)
		for i, gap := range gaps {
			if gap < 3_600_000 {
				busy += event.Time(gap)
			}
			now += event.Time(gap)
			records = append(records, event.Record{Offset: event.Offset(i), Time: now, Epoch: 1, Raw: []byte(`{"type":"CUSTOM","name":"n","value":1}`)})
		}
		o := outlineOf(t, records)
		if len(o.Activity) > maxBursts || o.Activity[0].StartedOffset != 0 {
			t.Fatalf("%d groups, the first is %+v", len(o.Activity), o.Activity[0])
		}
		silences := 0
		for i, a := range o.Activity {
			if a.StartedAt != uint64(records[a.StartedOffset].Time) {
				t.Fatalf("group %d begins at %d, its first event was written at %d", i, a.StartedAt, records[a.StartedOffset].Time)
			}
			end := uint64(len(records))
			if i+1 < len(o.Activity) {
				end = o.Activity[i+1].StartedOffset
				if o.Activity[i+1].StartedAt-a.LastAt >= 3_600_000 {
					silences++
				}
			}
			if end <= a.StartedOffset || a.LastAt != uint64(records[end-1].Time) {
				t.Fatalf("group %d is %+v and ends before event %d", i, a, end)
			}
		}
		want := len(slices.DeleteFunc(gaps[1:], func(gap int) bool { return gap < 3_600_000 }))
		if want < maxBursts/2 && silences != want {
			t.Fatalf("%d silences of %d, with %d ms between the other events", silences, want, busy)
		}
	})
}

// A long run has a limited number of groups. Its time does not go back when the clock of a new leader does.
func TestOutlineOfALongRun(t *testing.T) {
	t.Parallel()
	run := foldtest.Records(slices.Repeat([]json.RawMessage{foldtest.Expand("RAW")}, 5*maxBursts))
	latest := run[len(run)-1].Time
	groups := outlineOf(t, append(run, event.Record{Offset: 5 * maxBursts, Time: 1, Raw: foldtest.Expand("RAW")})).Activity
	if n := len(groups); n < maxBursts/4 || n > maxBursts || groups[n-1].LastAt != uint64(latest) {
		t.Errorf("%d groups, the last is %+v", n, groups[n-1])
	}
}

func TestOutlineEpochsAndMessages(t *testing.T) {
	t.Parallel()
	var records []event.Record
	for i, raw := range []string{
		`{"type":"RUN_STARTED"}`,
		`{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"a"}`,
		`{"type":"TEXT_MESSAGE_END","messageId":"m"}`,
		`{"type":"REASONING_MESSAGE_CHUNK","messageId":"r","delta":"b"}`,
		`{"type":"TOOL_CALL_RESULT","messageId":"t","toolCallId":"c","content":"d"}`,
	} {
		records = append(records, event.Record{Offset: event.Offset(i), Time: event.Time(100 * i), Epoch: event.Epoch(1 + i/2), Raw: []byte(raw)})
	}
	got := fmt.Sprint(outlineOf(t, records))
	want := "{[{1 0 0} {2 2 200} {3 4 400}] " +
		"[{0 0 0} {1 100 100} {2 200 200} {3 300 300} {4 400 400} {5 500 500}] " +
		"[{m assistant 1 100 3 300} {r reasoning 4 400 4 400}]}"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestOutlineHasWaitsAndTakenMessages(t *testing.T) {
	t.Parallel()
	var records []event.Record
	for i, raw := range []string{
		`{"type":"RUN_STARTED"}`,
		string(grammar.WaitingEvent(event.Wait{For: event.WaitCalls, Until: 7}).Raw),
		`{"type":"CUSTOM","name":"other","value":{"for":"time"}}`,
		`{"type":"CUSTOM","name":"runlog.waiting","value":{"for":1}}`,
		`{"type":"CUSTOM","name":"runlog.taken","value":{"runId":"q","messages":[1,{"id":"u","role":"user","content":[]}]}}`,
	} {
		records = append(records, event.Record{Offset: event.Offset(i), Time: event.Time(100 * i), Epoch: event.Epoch(1 + i/2), Raw: []byte(raw)})
	}
	stored, err := foldAll(KindOutline, records).MarshalBinary()
	restored := New(KindOutline)
	if err := errors.Join(err, restored.UnmarshalBinary(stored)); err != nil {
		t.Fatal(err)
	}
	want := `{"epochs":[{"epoch":1,"startedOffset":0,"startedAt":0,"waitsFor":"calls","waitOffset":1,"waitAt":100},{"epoch":2,"startedOffset":2,"startedAt":200},`
	if got := fmt.Sprint(outlineOf(t, records).Messages); got != "[{u user 4 400 4 400}]" {
		t.Errorf("the messages are %s", got)
	}
	if got := string(restored.AppendJSON(nil)); !strings.HasPrefix(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// The beginning of a string never ends inside a character or an escape sequence.
func TestBeginning(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		parts := rapid.SliceOf(rapid.SampledFrom([]string{"a", "é", "東", "🙂", `\n`, `\\`, `\"`, `\u00e9`, `\ud83d\ude00`, `\ud83d`})).Draw(t, "parts")
		var body []byte
		ends := []int{0}
		for _, p := range parts {
			body = append(body, p...)
			ends = append(ends, len(body))
		}
		n := rapid.IntRange(0, 40).Draw(t, "bytes")
		got := beginning(body, n)
		want := 0
		for _, end := range ends {
			if end <= n {
				want = end
			}
		}
		if len(got) != want {
			t.Fatalf("%d bytes of %q: got %q", n, body, got)
		}
	})
}
