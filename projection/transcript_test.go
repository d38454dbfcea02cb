package projection

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// A run of records {"v","seq","chunk"} gives the same result as a run of its bare events.
func TestRecordRuns(t *testing.T) {
	t.Parallel()
	for _, r := range ownRuns(t) {
		for _, kind := range kinds {
			wrapped := New(kind)
			for i, rec := range r.Records {
				rec.Raw = fmt.Appendf(nil, `{"v":1,"seq":%d,"chunk":%s}`, i, rec.Raw)
				wrapped.Apply(rec)
			}
			if got, want := wrapped.AppendJSON(nil), foldAll(kind, r.Records).AppendJSON(nil); !bytes.Equal(got, want) {
				t.Errorf("%s %s:\n got %s\nwant %s", r.name, kind, got, want)
			}
		}
	}
}

// An event without meaning is ignored, and the events after it count again.
func TestMalformedEventsAreIgnored(t *testing.T) {
	t.Parallel()
	f := New(KindTranscript)
	for _, raw := range []string{
		`{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":null}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":7,"delta":"x"}`,
		`{"type":"TEXT_MESSAGE_CHUNK","delta":"x"}`,
		`{"type":"TOOL_CALL_CHUNK","toolCallId":"c","delta":"x"}`,
		`{"type":"MESSAGES_SNAPSHOT","messages":7}`,
		`{"type":"ACTIVITY_SNAPSHOT","messageId":"a","activityType":"p","content":[]}`,
		`{"v":1,"seq":0,"chunk":{"type":"TEXT_MESSAGE_START",7}}`,
		`{"type":7}`, `{}`, `[]`, `null`, ``, `{"type":"TEXT_MESSAGE_START"`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"on"}`,
	} {
		f.Apply(event.Record{Raw: []byte(raw)})
	}
	if got, want := string(f.AppendJSON(nil)), `[{"id":"m","role":"assistant","content":"on"}]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestNewPanicsOnAnUnknownKind(t *testing.T) {
	t.Parallel()
	defer func() {
		if got := recover(); got != "projection: no such kind 9" {
			t.Errorf("recovered %v", got)
		}
	}()
	New(9)
}

// Caches rely on Size, so it counts content of every kind.
func TestSizeCountsContent(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("x", 10_000)
	for _, format := range []string{
		`TEXT_MESSAGE_CHUNK messageId=m delta=%s`, `TEXT_MESSAGE_START messageId=m metadata={"a":%q}`,
		`TOOL_CALL_CHUNK toolCallId=c toolCallName=f delta=%s`, `TOOL_CALL_RESULT content=%s`, `ACTIVITY_SNAPSHOT content={"a":%q}`,
	} {
		if size := foldRaw(string(foldtest.Expand(fmt.Sprintf(format, text)))).Size(); size < len(text) || size > len(text)+1000 {
			t.Errorf("%s: %d bytes", format, size)
		}
	}
}
