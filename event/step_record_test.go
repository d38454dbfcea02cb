package event

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestHideStepRecord(t *testing.T) {
	t.Parallel()
	const record = `{"type":"RAW","source":"runlog.record","event":{"step":"a#1","value":7}}`
	for raw, want := range map[string]string{
		record: hiddenStepRecord,
		`{"type":"RAW","source":"runlog.record","source":"x","event":7}`: hiddenStepRecord,
		`{"v":1,"seq":2,"chunk": ` + record + `,"x":1}`:                  `{"v":1,"seq":2,"chunk": ` + hiddenStepRecord + `,"x":1}`,
		`{"chunk":` + record + `,"\u0063hunk":` + record + `}`:           `{"chunk":` + hiddenStepRecord + `,"\u0063hunk":` + hiddenStepRecord + `}`,

		`{"type":"RAW","type":"RUN_FINISHED","source":"runlog.record"}`: "",
		`{"type":"RAW","source":["runlog.record"],"event":7}`:           "",
		`{"type":"CUSTOM","name":"n","value":` + record + `}`:           "",
	} {
		if want == "" {
			want = raw
		}
		if got := HideStepRecord([]byte(raw)); string(got) != want {
			t.Errorf("%s: %s, want %s", raw, got, want)
		}
	}
}

// Any character of a name or value can be written as an escape.
func TestStepRecordsWithEscapes(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		spell := func(s string) string {
			var b strings.Builder
			for _, c := range s {
				fmt.Fprintf(&b, rapid.SampledFrom([]string{"%c", "%c", "%c", "%c", "%c", "%c", `\u%04x`, `\u%04X`}).Draw(t, "form"), c)
			}
			return `"` + b.String() + `"`
		}
		members := []string{spell("type") + ":" + spell("RAW"), spell("source") + ":" + spell(StepRecordSource), spell("event") + ":7"}
		raw := "{" + strings.Join(rapid.Permutation(members).Draw(t, "order"), ",") + "}"
		if got := HideStepRecord([]byte(raw)); string(got) != hiddenStepRecord {
			t.Fatalf("%s: %s", raw, got)
		}
	})
}

// What encoding/json reads as a step record is hidden. Valid JSON stays valid, and the input is not changed.
func FuzzHideStepRecord(f *testing.F) {
	f.Add([]byte(`{"type":"RAW","source":"runlog.record","event":1}`))
	f.Add([]byte(`{"v":1,"seq":1,"chunk":{"type":"R\u0041W","source":"runlog\u002erecord","event":1}}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		before := bytes.Clone(raw)
		got := HideStepRecord(raw)
		var e map[string]any
		if json.Unmarshal(raw, &e) != nil {
			return
		}
		if e["type"] == "RAW" && e["source"] == StepRecordSource && string(got) != hiddenStepRecord || !json.Valid(got) || !bytes.Equal(raw, before) {
			t.Fatalf("%s: %s", before, got)
		}
	})
}

// BenchmarkHideStepRecord measures what each read of an ordinary event pays.
func BenchmarkHideStepRecord(b *testing.B) {
	raw := []byte(`{"type":"TEXT_MESSAGE_CONTENT","messageId":"01JQ8Z6X4M-1-model","delta":"The order was sent. It will "}`)
	b.ReportAllocs()
	b.SetBytes(int64(len(raw)))
	for b.Loop() {
		HideStepRecord(raw)
	}
}
