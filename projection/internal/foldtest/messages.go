package foldtest

import (
	"encoding/json"
	"fmt"

	"github.com/tidwall/gjson"
)

// HistoryMessage has the fields of an AG-UI message that connect calls with their results.
type HistoryMessage struct {
	ID         *string
	Role       string
	ToolCallID string
	ToolCalls  []struct {
		ID       string
		Function struct{ Arguments string }
	}
}

// DecodeMessages decodes a JSON array of messages.
func DecodeMessages(t Fataler, raw []byte) (msgs []HistoryMessage) {
	if err := json.Unmarshal(raw, &msgs); err != nil {
		t.Fatalf("%s: %v", raw, err)
	}
	return msgs
}

// Flaw returns why a model provider would reject a history, or "".
func Flaw(msgs []HistoryMessage) string {
	ids, owners := map[string]bool{}, map[string]int{}
	for i, m := range msgs {
		if m.ID != nil && ids[*m.ID] {
			return "id " + *m.ID + " stands twice"
		}
		if m.ID != nil {
			ids[*m.ID] = true
		}
		for _, c := range m.ToolCalls {
			if _, ok := owners[c.ID]; !ok {
				owners[c.ID] = i
			}
		}
	}
	home := -1
	for i, m := range msgs {
		if m.Role != "tool" {
			home = i
		} else if owner, ok := owners[m.ToolCallID]; ok && owner != home {
			return fmt.Sprintf("the result %d of %s does not follow message %d", i, m.ToolCallID, owner)
		}
	}
	return ""
}

// StringsAt returns the elements of the array at a path of gjson.
func StringsAt(value gjson.Result, path string) (all []string) {
	for _, v := range value.Get(path).Array() {
		all = append(all, v.String())
	}
	return all
}

// RawLines returns the bytes of each JSON value.
func RawLines(in []json.RawMessage) [][]byte {
	out := make([][]byte, len(in))
	for i, v := range in {
		out[i] = v
	}
	return out
}
