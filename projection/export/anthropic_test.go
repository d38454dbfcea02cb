package export

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAnthropicGetsNoAddressWithoutTLS(t *testing.T) {
	t.Parallel()
	const parts = `[{"type":"image","source":{"type":"url","value":"http://a.example/1.png"}},` +
		`{"type":"document","source":{"type":"url","value":"http://a.example/2.pdf","mimeType":"application/pdf"}},` +
		`{"type":"image","source":{"type":"url","value":"https://a.example/3.png"}}]`
	out := Convert([]json.RawMessage{
		[]byte(`{"id":"u","role":"user","content":` + parts + `}`),
		[]byte(`{"id":"a","role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"look","arguments":"{}"}}]}`),
		[]byte(`{"id":"r","role":"tool","toolCallId":"c","content":` + parts + `}`),
	}, FormatAnthropic, Options{}).Messages
	for _, message := range []json.RawMessage{out[0], out[2]} {
		got := string(message)
		if strings.Contains(got, `"url":"http:`) || !strings.Contains(got, `"url":"https:`) || strings.Count(got, "left out") != 2 {
			t.Errorf("the export has %s", got)
		}
	}
}
