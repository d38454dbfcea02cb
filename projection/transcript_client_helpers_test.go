package projection

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// knownToClients returns a transcript, or an object with a transcript in "messages", without the data that the
// published client ignores: messages with a role and parts with a type that AG-UI does not define.
func knownToClients(t testing.TB, raw []byte) []byte {
	t.Helper()
	if scan.IsObject(raw) {
		return append(append(append([]byte(`{"messages":`), knownToClients(t, scan.Field(raw, "messages"))...), `,"state":`...), append(scan.Field(raw, "state"), '}')...)
	}
	out := []byte{'['}
	for _, m := range elementsOf(raw) {
		var head struct{ Role string }
		if err := json.Unmarshal(m, &head); err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(chat.RoleNames[:], head.Role) {
			continue
		}
		if content := scan.Field(m, "content"); scan.IsArray(content) {
			known := []byte{'['}
			for _, part := range elementsOf(content) {
				source := scan.Field(part, "source")
				if chat.IsKnownPart(jsonbytes.GoString(scan.Field(part, "type"))) && (source == nil || chat.IsKnownSource(jsonbytes.GoString(scan.Field(source, "type")))) {
					known = appendElement(known, part)
				}
			}
			m = replaceField(m, "content", append(known, ']'))
		}
		out = appendElement(out, m)
	}
	return append(out, ']')
}

func elementsOf(raw []byte) [][]byte {
	var list [][]byte
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		list = append(list, v)
	}
	return list
}

func appendElement(dst, v []byte) []byte {
	if len(dst) > 1 {
		dst = append(dst, ',')
	}
	return append(dst, v...)
}

func replaceField(object []byte, name string, value []byte) []byte {
	out := []byte{'{'}
	it := scan.Fields(object)
	for n, v, ok := it.Next(); ok; n, v, ok = it.Next() {
		if string(n) == name {
			v = value
		}
		out = append(jsonbytes.AppendFieldName(out, string(n)), v...)
	}
	return append(out, '}')
}

// arranged returns the transcript as it is after a snapshot of it: each result directly after its call. A client that
// joins gets a snapshot.
func arranged(f Fold) []byte {
	t := newTranscript()
	t.conv.rebuild(moveResultsToCalls(f.(*transcriptFold).conv.list()))
	return t.AppendJSON(nil)
}

// takeAsClient processes an event as the published client does, without unique ids.
func takeAsClient(f Fold, raw []byte) {
	t, ok := f.(*transcriptFold)
	if !ok {
		f.Apply(event.Record{Raw: raw})
		return
	}
	var parsed agui.Event
	if parsed.Parse(raw) {
		t.apply(&parsed)
	}
}

// displayOnly reports whether two transcripts differ only in data that a client keeps itself: reasoning and activities
// that a snapshot does not contain, and messages without an id or with a repeated one.
func displayOnly(a, b Fold) bool {
	own := func(f Fold) (ids []string, odd bool) {
		c := &f.(*transcriptFold).conv
		for _, m := range c.list() {
			if m.Role != chat.RoleReasoning && m.Role != chat.RoleActivity {
				ids = append(ids, jsonbytes.KeyOf(m.ID))
			}
		}
		return ids, c.byID[jsonbytes.AbsentID] != nil
	}
	x, odd := own(a)
	y, odder := own(b)
	display := len(x) != a.(*transcriptFold).conv.len || len(y) != b.(*transcriptFold).conv.len
	return odd || odder || display && slices.Equal(x, y)
}
