package projection

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A reading has the messages of the transcript, and each has the offset at which the transcript first shows it.
func TestReadingOfTheCorpus(t *testing.T) {
	t.Parallel()
	for _, run := range corpus.All(t) {
		reading, transcript := NewReading(1), New(KindTranscript)
		first := map[string]int{} // by id
		var want, got []string
		for i, raw := range run.Events {
			r := event.Record{Offset: event.Offset(i), Raw: raw}
			reading.Apply(r)
			transcript.Apply(r)
			want = want[:0]
			for n, m := range gjson.ParseBytes(transcript.AppendJSON(nil)).Array() {
				key := m.Get("id").Raw
				if key == "" {
					key = fmt.Sprint(m.Get("role"), m.Get("toolCallId"), n)
				}
				if _, ok := first[key]; !ok {
					first[key] = i
				}
				if m.Get("role").Str != "activity" {
					want = append(want, fmt.Sprintln(m.Get("id"), m.Get("role"), first[key]))
				}
			}
		}
		for m := range reading.Messages() {
			got = append(got, fmt.Sprintln(m.ID, m.Role, m.Offset))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %q, want %q", run.Name, got, want)
		}
	}
}

// For any events, also broken ones, reading and tally agree with the transcript and the tool history.
func TestReadingAndTallyOfAnyRun(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		reading, tallier, transcript, tools := NewReading(1), NewTallier(), New(KindTranscript), New(KindTools)
		for _, r := range foldtest.AnyRun(t) {
			for _, apply := range []func(event.Record){reading.Apply, tallier.Apply, transcript.Apply, tools.Apply} {
				apply(r)
			}
		}
		var want, got []string
		for _, m := range gjson.ParseBytes(transcript.AppendJSON(nil)).Array() {
			if m.Get("role").Str != "activity" {
				want = append(want, m.Get("role").Str)
			}
		}
		for _, c := range gjson.ParseBytes(tools.AppendJSON(nil)).Array() {
			want = append(want, fmt.Sprintln(c.Get("name"), c.Get("failed").Bool(), c.Get("status").Str == "interrupted"))
		}
		for m := range reading.Messages() {
			got = append(got, m.Role)
		}
		for _, c := range tallier.Tally().Calls {
			got = append(got, fmt.Sprintln(c.Name, c.Failed, c.Interrupted))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%q, want %q", got, want)
		}
	})
}

func TestJSONInsideJSONIsDecoded(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"text":"{\"city\": \"M\\u00fcnchen\"}"}`: `{"text":"{"city": "München"}"}`,
		`{"path":"C:\\new"}`:                       `{"path":"C:\new"}`,
		`{"cut":"M\u00fcn`:                         `{"cut":"Mün`,
	} {
		if got := appendDecoded(nil, []byte(text), maxJSONLayers); string(got) != want {
			t.Errorf("%s is read as %s", text, got)
		}
	}
}

func TestJSONBetweenOtherWordsIsDecoded(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"a": "\u0141"}` + "\n" + `{"a": "b\nc"}`:      `{"a": "Ł"}` + "\n" + `{"a": "b` + "\n" + `c"}`,
		`Found 5" nails: ["M\u00fcnchen"]`:              `Found 5" nails: ["München"]`,
		`It said "\ud83d\ude00", and {"cut": "M\u00fcn`: `It said "😀", and {"cut": "Mün`,
		`{"text":"row: {\"a\": \"\\u00fc\"}"}`:          `{"text":"row: {"a": "ü"}"}`,
		`no file "C:\new\table" in C:\users "`:          `no file "C:\new\table" in C:\users "`,
		`paths: "C:\new\dir", "a\`:                      `paths: "C:\new\dir", "a\`,
	} {
		if got := appendReadable(nil, []byte(text), maxJSONLayers); string(got) != want {
			t.Errorf("%s is read as %s", text, got)
		}
	}
}

func TestLayersOfJSONAreLimited(t *testing.T) {
	t.Parallel()
	text := `\u00fc`
	for layers := 1; layers <= maxJSONLayers+1; layers++ {
		got := string(appendReadable(nil, []byte(`"`+text+`"`), maxJSONLayers))
		if strings.Contains(got, "ü") != (layers <= maxJSONLayers) {
			t.Errorf("%d layers are read as %s", layers, got)
		}
		text = string(jsonbytes.BodyOf(`"` + text + `"`))
	}
}

func FuzzReadableTextOnlyLosesEscapes(f *testing.F) {
	f.Add(`a "\u00fc" {"b": "\"\\n\""} "\`)
	f.Fuzz(func(t *testing.T, text string) {
		got := appendReadable(nil, []byte(text), maxJSONLayers)
		if len(got) > len(text) || !strings.Contains(text, `\`) && string(got) != text {
			t.Errorf("%q is read as %q", text, got)
		}
	})
}
