package event

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// test/agui/strict compares these rules with the published client, for every field of every event.

// If an AG-UI client would fail at something that can be corrected, it is corrected. All other bytes stay the same.
func TestMended(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		`{"type":"TEXT_MESSAGE_START","messageId":"m","name":null}`:                             `{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"name":null , "type":"TEXT_MESSAGE_START","messageId":"m"}`:                           `{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_START","role":null,"name":null,"messageId":"m","metadata":null}`: `{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_START","name":"a","messageId":"m","n\u0061me":null}`:             `{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_START","name":null,"messageId":"m","name":"a"}`:                  `{"type":"TEXT_MESSAGE_START","name":null,"messageId":"m","name":"a"}`,
		`{"type":"RUN_STARTED","parentRunId":null,"protocolVersion":null}`:                      `{"type":"RUN_STARTED","parentRunId":null}`,
		`{"type":"RUN_STARTED","input":{"tools":null}}`:                                         `{"type":"RUN_STARTED","input":{}}`,
		`{"type":"RUN_FINISHED","result":null,"outcome":null,"usage":null}`:                     `{"type":"RUN_FINISHED","result":null,"outcome":null}`,
		`{"type":"CUSTOM","name":"n","value":null,"timestamp":null,"big":12345678901234567890}`: `{"type":"CUSTOM","name":"n","value":null,"big":12345678901234567890}`,
		`{"type":"STATE_SNAPSHOT","snapshot":{"name":null},"metadata":{"name":null}}`:           `{"type":"STATE_SNAPSHOT","snapshot":{"name":null},"metadata":{"name":null}}`,
		`{"type":"NOVELTY","name":null}`:                                                        `{"type":"NOVELTY","name":null}`,
		`{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"a","role":"assistant","content":null,"toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":"{}"},"metadata":null}]}]}`: `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"a","role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":"{}"}}]}]}`,
		`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":["a\n\ud83d", 7, {"row":"1"}, null, {"type":"text","text":"x"}]}`:                                                     `{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":[{"type":"text","text":"a\n\ud83d"}, {"type":"text","text":"7"}, {"type":"text","text":"{\"row\":\"1\"}"}, {"type":"text","text":"null"}, {"type":"text","text":"x"}]}`,
		`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":[{"mimeType":"image/png","type":"image","annotations":{},"data":"aGk="}]}`:                                            `{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":[{"type":"image","source":{"type":"data","value":"aGk=","mimeType":"image/png"}}]}`,
	} {
		e, err := ParseEvent([]byte(raw))
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}
		if string(e.Raw) != want {
			t.Errorf("%s:\n got %s\nwant %s", raw, e.Raw, want)
		}
		if e.Header.Flaw != "" {
			t.Errorf("%s: flaw %q", raw, e.Header.Flaw)
		}
	}
}

func TestFlaws(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		`{"type":"TEXT_MESSAGE_START","messageId":"m","role":"agent"}`: `role is none of "developer", "system", "assistant", "user"`,
		`{"type":"RAW"}`: "event is missing",
		`{"type":"CUSTOM","name":null,"value":1}`:                                                                          "name is null",
		`{"type":"CUSTOM","name":"n","value":1,"timestamp":1.5}`:                                                           "timestamp is not a whole number that clients can read",
		`{"type":"CUSTOM","name":"n","value":1,"timestamp":9007199254740993}`:                                              "timestamp is not a whole number that clients can read",
		`{"type":"CUSTOM","name":"n","value":1,"timestamp":1e3}`:                                                           "",
		`{"type":"STATE_DELTA","delta":[{"op":"remove","path":"/a"},{"op":"remove","path":"a"}]}`:                          "delta[1].path is not a JSON Pointer",
		`{"type":"STATE_DELTA","delta":[{"op":"wish"}]}`:                                                                   "",
		`{"type":"RUN_STARTED","input":{"messages":[{"role":"tool","id":"a","content":""}]}}`:                              "input.messages[0].toolCallId is missing" + openAIAdvice,
		`{"type":"MESSAGES_SNAPSHOT","messages":[{"role":"user","content":""}]}`:                                           "messages[0].id is missing" + openAIAdvice,
		`{"type":"RUN_STARTED","input":{"messages":[{"role":"narrator"}]}}`:                                                "",
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i"}]}}`:                                 "outcome.interrupts[0].reason is missing",
		`{"type":"RUN_FINISHED","usage":[{"inputTokens":-1}]}`:                                                             "usage[0].inputTokens is not a whole number that clients can read",
		`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":{}}`:                                        "content is neither a string nor an array",
		`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":[{"type":"text"}]}`:                         "content[0].text is missing",
		`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":[{"type":"resource"}]}`:                     "",
		`{"type":"RUN_ERROR","message":"m","usage":[` + strings.Repeat("{},", maxClientEntries) + `{}]}`:                   "it has more members than clients read",
		`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"m","content":[` + strings.Repeat("1,", maxEdits) + `1]}`: "content[65536] is not what clients can read, like 65536 others before it",
	} {
		e, err := ParseEvent([]byte(raw))
		if err != nil || e.Header.Flaw != want {
			t.Errorf("%.100s:\n got %q, %v\nwant %q", raw, e.Header.Flaw, err, want)
		}
	}
}

// ParseEvent accepts its own result without further changes, and does not change valid events.
func FuzzMended(f *testing.F) {
	for _, s := range []string{
		`{"type":"RUN_STARTED","input":{"messages":[{"role":"user","content":["a",{"type":"binary"}],"name":null}],"resume":null}}`,
		`{"type":"TOOL_CALL_RESULT","content":[1,"x",{"type":"audio","data":"d","mimeType":"m"},[]]}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"success","pendingToolCallIds":null},"usage":[{"model":null}]}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		e, err := ParseEvent(raw)
		if err != nil {
			return
		}
		if !json.Valid(e.Raw) {
			t.Fatalf("%q became %q", raw, e.Raw)
		}
		again, err := ParseEvent(e.Raw)
		if err != nil || !bytes.Equal(again.Raw, e.Raw) || fmt.Sprint(again.Header) != fmt.Sprint(e.Header) && e.Header.Dialogue == nil {
			t.Fatalf("%q, then %q, %v", e.Raw, again.Raw, err)
		}
	})
}

func TestRecordsAreMended(t *testing.T) {
	t.Parallel()
	const before, after = `{"x":{"type":"RAW","event":1,"source":null}, "v":1,"seq":4,"chunk":`, ` , "y":[]}`
	events, _, err := ParseMessages([][]byte{[]byte(before + `{"type":"RAW","event":1,"source":null}` + after)})
	if want := before + `{"type":"RAW","event":1}` + after; err != nil || string(events[0].Raw) != want {
		t.Errorf("got %s, %v; want %s", events[0].Raw, err, want)
	}
}
