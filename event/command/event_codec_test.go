package command

import (
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func TestDialogueIsReadAndTravels(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]*event.Dialogue{
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"a","reason":"r"},{"id":"b","reason":"r"}]}}`: {Raised: []string{"a", "b"}},
		`{"type":"RUN_FINISHED","outcome":{"type":"success","interrupts":[{"id":"a"}]}}`:                                        nil,
		`{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"a","status":"resolved","payload":{"x":1}},` +
			`{"interruptId":"b","status":"cancelled"}]}}`: {Decisions: []event.DecisionRef{{InterruptID: "a", Cancelled: false}, {InterruptID: "b", Cancelled: true}}},
		`{"type":"RUN_STARTED","input":{"messages":[]}}`:                                                      nil,
		`{"type":"RUN_STARTED","input":{"resume":[]}}`:                                                        nil,
		`{"type":"CUSTOM","name":"n","value":1,"input":{"resume":[{"interruptId":"a","status":"resolved"}]}}`: nil,
	} {
		e, err := event.ParseEvent([]byte(raw))
		if err != nil || e.Header.Flaw != "" || !reflect.DeepEqual(e.Header.Dialogue, want) {
			t.Errorf("%s: %+v, flaw %q, %v", raw, e.Header.Dialogue, e.Header.Flaw, err)
		}
		c := &Append{event.Batch{Run: "r", Events: []event.Event{e}}}
		got, err := Decode(Encode(nil, c))
		if err != nil || !reflect.DeepEqual(got, Command(c)) {
			t.Errorf("%s comes back as %+v, %v", raw, got, err)
		}
	}
}

func genID(label string) *rapid.Generator[string] {
	return rapid.Map(rapid.SampledFrom([]string{"", "a", "b", "ü-🙂", strings.Repeat("x", 200)}), func(s string) string { return s + label })
}

func genEvent() *rapid.Generator[event.Event] {
	return rapid.Custom(func(t *rapid.T) event.Event {
		h := event.Header{
			Type: event.Type(rapid.IntRange(0, 36).Draw(t, "type")), ID: rapid.SampledFrom([]string{"", "m1", "c1"}).Draw(t, "id"),
			MessageID: rapid.SampledFrom([]string{"", "m"}).Draw(t, "messageId"), SubagentRunID: rapid.SampledFrom([]string{"", "s"}).Draw(t, "lane"),
			RunID: event.RunID(genID("r").Draw(t, "run")), ThreadID: event.ThreadID(genID("t").Draw(t, "thread")),
			Outcome: event.Outcome(rapid.IntRange(0, 2).Draw(t, "outcome")), Named: rapid.Bool().Draw(t, "named"),
			Flaw: rapid.SampledFrom([]string{"", "delta is missing"}).Draw(t, "flaw"),
		}
		return event.Event{Raw: rapid.SliceOfN(rapid.Byte(), 0, 50).Draw(t, "raw"), Header: h}
	})
}
