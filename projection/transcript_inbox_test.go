package projection

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// The events of Take have only the new messages, and give the transcript that Take has left. Text events come first if
// they can write these messages exactly.
func TestTake(t *testing.T) {
	t.Parallel()
	const old = `{"id":"old","role":"user","content":"x"}`
	for content, textEvents := range map[string]int{
		`"\ud83d"`:                     3,
		`[{"type":"text","text":"x"}]`: 0,
		jsonbytes.Quote(strings.Repeat("x", maxTakenTextBytes)): 0,
	} {
		added := `{"id":"new","role":"user","content":` + content + `}`
		taker, reader := snapshotOf(old), snapshotOf(old)
		events := Take(taker, "queued", fmt.Appendf(nil, `{"messages":[%s,%s]}`, old, added))
		if len(events) != textEvents+1 || gjson.GetBytes(events[textEvents], "value.messages").Raw != "["+added+"]" {
			t.Errorf("%.50s is taken by %.200s", content, events)
		}
		for _, raw := range events {
			takeAsClient(reader, raw)
		}
		for _, f := range []Fold{taker, reader} {
			foldtest.SameJSON(t, "transcript", f.AppendJSON(nil), []byte("["+old+","+added+"]"), false)
		}
	}
}
