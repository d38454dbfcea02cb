package projection_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
)

// FuzzFold sends any lines to every fold. No input causes a panic. If all lines are events as the log stores them, the
// results are valid JSON and stay the same after a checkpoint.
func FuzzFold(f *testing.F) {
	for _, r := range projection.OwnRuns(f) {
		var lines []byte
		for _, rec := range r.Records {
			lines = append(append(lines, rec.Raw...), '\n')
		}
		f.Add(lines)
	}
	f.Add([]byte(`{"v":1,"seq":0,"chunk":{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"x"}}`))
	f.Add([]byte(`{"type":"STATE_DELTA","delta":[{"op":"copy","from":"","path":"/a"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		lines := bytes.Split(data, []byte("\n"))
		stored := true
		for _, l := range lines {
			_, err := event.ParseEvent(l)
			stored = stored && err == nil
		}
		for _, kind := range projection.Kinds {
			fold := projection.New(kind)
			for i, l := range lines {
				fold.Apply(event.Record{Offset: event.Offset(i), Raw: l})
			}
			value := fold.AppendJSON(nil)
			data, err := fold.MarshalBinary()
			if err != nil {
				t.Fatal(err)
			}
			if !stored {
				_ = projection.New(kind).UnmarshalBinary(data)
				continue
			}
			if !json.Valid(value) {
				t.Fatalf("%s: not JSON: %s", kind, value)
			}
			again := projection.New(kind)
			if err := again.UnmarshalBinary(data); err != nil {
				t.Fatal(err)
			}
			if got := again.AppendJSON(nil); !bytes.Equal(got, value) {
				t.Fatalf("%s: the checkpoint holds %s, want %s", kind, got, value)
			}
		}
		transcript, state := projection.New(projection.KindTranscript), projection.New(projection.KindState)
		for i, l := range lines {
			transcript.Apply(event.Record{Offset: event.Offset(i), Raw: l})
			state.Apply(event.Record{Offset: event.Offset(i), Raw: l})
			connect.Prelude("r", "t", transcript, state)
			projection.Terminal(l)
			projection.CheckHashes(t, transcript)
		}
	})
}

// FuzzUnmarshal: a damaged checkpoint gives an error or a fold that works.
func FuzzUnmarshal(f *testing.F) {
	for _, r := range projection.OwnRuns(f) {
		for _, kind := range projection.Kinds {
			data, _ := projection.FoldAll(kind, r.Records[:len(r.Records)/2]).MarshalBinary()
			f.Add(data)
		}
	}
	next := []event.Record{
		{Raw: []byte(`{"type":"TEXT_MESSAGE_CHUNK","delta":"x"}`)},
		{Raw: []byte(`{"type":"TOOL_CALL_CHUNK","delta":"x"}`)},
		{Raw: []byte(`{"type":"STATE_DELTA","delta":[{"op":"add","path":"/a/b","value":1}]}`)},
		{Raw: []byte(`{"type":"ACTIVITY_DELTA","messageId":"a1","activityType":"x","patch":[{"op":"add","path":"/a","value":1}]}`)},
		{Raw: []byte(`{"type":"RUN_FINISHED"}`)},
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, kind := range projection.Kinds {
			fold := projection.New(kind)
			if fold.UnmarshalBinary(data) != nil {
				continue
			}
			for _, r := range next {
				fold.Apply(r)
			}
			fold.AppendJSON(nil)
			if kind == projection.KindTranscript {
				connect.Prelude("r", "t", fold, nil)
			}
		}
	})
}
