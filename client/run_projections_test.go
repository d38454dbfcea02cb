package client_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
)

func TestAMessageHasItsChangesAndKeepsAllOtherBytes(t *testing.T) {
	t.Parallel()
	const (
		first    = `{"id":"a","type":"function","function":{"name":"f","arguments":"4242"},"encryptedValue":"x"},`
		second   = `{"id":"b","type":"function","function":{"name":"g","arguments":"\ud83d"},"encryptedValue":"y"}`
		received = `{"role":"user","id":"m","content":"card","toolCalls":[` + first + second + `],"metadata":{"n": 12345678901234567890,"s":"<\ude00"}}`
	)
	for name, c := range map[string]struct {
		change   func(*client.Message)
		old, new string
	}{
		"nothing":          {func(*client.Message) {}, "", ""},
		"the content":      {func(m *client.Message) { m.Content = []byte(`"*"`) }, "card", "*"},
		"content in place": {func(m *client.Message) { copy(m.Content, `"****"`) }, "card", "****"},
		"no content":       {func(m *client.Message) { m.Content = nil }, `"card"`, "null"},
		"the role":         {func(m *client.Message) { m.Role = "tool" }, "user", "tool"},
		"a new member":     {func(m *client.Message) { m.ToolCallID = "c" }, `00"}}`, `00"},"toolCallId":"c"}`},
		"arguments":        {func(m *client.Message) { m.ToolCalls[0].Function.Arguments = "*" }, "4242", "*"},
		"fewer calls":      {func(m *client.Message) { m.ToolCalls = m.ToolCalls[1:] }, first, ""},
		"another call": {func(m *client.Message) { m.ToolCalls[0] = client.MessageCall{ID: "c"} },
			first, `{"function":{"name":"","arguments":""},"id":"c","type":"function"},`},
		"Raw in place": {func(m *client.Message) { copy(m.Raw[bytes.Index(m.Raw, []byte("card")):], "****") }, "card", "****"},
		"Raw and a field": {func(m *client.Message) { m.ID, m.Raw = "n", bytes.Replace(m.Raw, []byte("card"), []byte("*"), 1) },
			`"m","content":"card"`, `"n","content":"*"`},
		"only Raw":        {func(m *client.Message) { *m = client.Message{Raw: m.Raw} }, "", ""},
		"a second decode": {func(m *client.Message) { _ = json.Unmarshal([]byte(`{ "id": "n" }`), m) }, received, `{ "id": "n" }`},
	} {
		var m client.Message
		if err := json.Unmarshal([]byte(received), &m); err != nil {
			t.Fatal(err)
		}
		c.change(&m)
		got, err := m.MarshalJSON()
		if want := strings.Replace(received, c.old, c.new, 1); err != nil || string(got) != want {
			t.Errorf("%s: %v\n got %s\nwant %s", name, err, got, want)
		}
	}
}
