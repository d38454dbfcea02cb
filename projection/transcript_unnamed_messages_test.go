package projection

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestInputsWithoutIDs(t *testing.T) {
	const (
		hi, done, next = `{"role":"user","content":"hi"}`, `{"role":"assistant","content":"done"}`, `{"role":"user","content":"next"}`
		call           = `{"role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":"{}"}}]}`
		result         = `{"role":"tool","toolCallId":"c","content":"42"}`
	)
	system := func(text string) string { return `{"role":"system","content":"` + text + `"}` }
	picture := func(url string) string {
		return `{"role":"user","content":[{"type":"image","source":{"type":"url","value":"` + url + `"}}]}`
	}
	for name, test := range map[string]struct {
		inputs [][]string
		want   string
	}{
		"a history without calls": {
			[][]string{{hi, call, result, done}, {hi, done, next}},
			"user assistant tool assistant user",
		},
		"a history without the last call": {
			[][]string{{hi, call, result}, {hi, next}},
			"user assistant tool user",
		},
		"a trimmed reply": {
			[][]string{{hi, `{"role":"assistant","content":"done\n"}`}, {hi, done, next}},
			"user assistant user",
		},
		"instructions that change": {
			[][]string{{system("9:00"), hi}, {system("9:01"), hi, done, next}, {system("9:01"), hi, done, next, done}},
			"system user system assistant user assistant",
		},
		"another picture":  {[][]string{{picture("a")}, {picture("b")}}, "user user"},
		"the same picture": {[][]string{{picture("a")}, {picture("a"), next}}, "user user"},
	} {
		t.Run(name, func(t *testing.T) {
			transcript := New(KindTranscript)
			for _, input := range test.inputs {
				transcript.Apply(event.Record{Raw: []byte(`{"type":"RUN_STARTED","input":{"messages":[` + strings.Join(input, ",") + `]}}`)})
				transcript.Apply(event.Record{Raw: []byte(`{"type":"RUN_FINISHED"}`)})
			}
			var messages []struct{ Role string }
			if err := json.Unmarshal(transcript.AppendJSON(nil), &messages); err != nil {
				t.Fatal(err)
			}
			var roles []string
			for _, m := range messages {
				roles = append(roles, m.Role)
			}
			if !slices.Equal(roles, strings.Fields(test.want)) {
				t.Errorf("got %s, want the roles %s", transcript.AppendJSON(nil), test.want)
			}
		})
	}
}

func TestResultWithoutIDAfterWithdrawnCall(t *testing.T) {
	tools := New(KindTools)
	for _, raw := range []string{
		`{"type":"TOOL_CALL_START","toolCallName":"f"}`, `{"type":"TOOL_CALL_END","metadata":{"runlog.withdrawn":true}}`,
		`{"type":"TOOL_CALL_START","toolCallName":"f"}`, `{"type":"TOOL_CALL_END"}`, `{"type":"TOOL_CALL_RESULT","content":"42"}`,
	} {
		tools.Apply(event.Record{Raw: []byte(raw)})
	}
	var calls []struct{ Result string }
	if err := json.Unmarshal(tools.AppendJSON(nil), &calls); err != nil || len(calls) != 1 || calls[0].Result != "42" {
		t.Errorf("got %s, %v", tools.AppendJSON(nil), err)
	}
}
