package export

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func recordOf(format Format, fields string) string {
	return fmt.Sprintf(`{"event":{"step":"model:x#1","value":{"format":%q,"model":"m","messageId":"a",%s}}}`, formatSpecs[format].stored, fields)
}

// promptOf converts a list of messages with the reply in a record.
func promptOf(format Format, messages, record string) string {
	var o Options
	a, ok := ReadReply([]byte(record), format, "m")
	if ok && a.Emitted > 0 {
		a, ok = a.WithTexts(objects([]byte(`[{"delta":"Hi"}]`)))
	}
	if ok {
		o.Replies = []Reply{a}
	}
	before := fmt.Sprint(o.Replies)
	p := Convert(objects([]byte("["+messages+"]")), format, o)
	if fmt.Sprint(o.Replies) != before {
		panic("the conversion has changed an answer, which a node shares between prompts")
	}
	return string(array(p.Messages...))
}

// calling returns a message with the call c, and its result.
func calling(metadata, result string) string {
	return `{"id":"a-1","role":"assistant","toolCalls":[{"id":"c","function":{"name":"f","arguments":"{}"},"metadata":` + metadata + `}]},` +
		`{"role":"tool","toolCallId":"c",` + result + `}`
}

const (
	hi      = `{"id":"a-2","role":"assistant","content":"Hi"}`
	picture = `{"id":"a-3","role":"activity","content":[{"type":"image","source":{"type":"url","value":"data:image/png;base64,Zm94"}}]}`
	builtIn = `{"providerTool":true}`
	done    = `"content":"ok"`
	missing = `"id":"c-unanswered","content":"none"`
	stored  = `{"type":"reasoning","id":"rs"},`
)

func output(items string) string { return `"body":{"output":[` + items + `]}` }

var replyCases = []struct {
	name                        string
	format                      Format
	messages, reply, has, lacks string
}{
	{"members of a prompt, with their bytes", FormatOpenAI, hi,
		`"frames":[{"choices":[{"delta":{"channel":"x","content":"H\u0069","reasoning_details":[12345678901234567890,"\ud83c<"]}}]}]`,
		`{"content":"H\u0069","reasoning_details":[12345678901234567890,"\ud83c<"],"role":"assistant"}`, "channel"},
	{"a redacted text", FormatOpenAI, hi, `"body":{"choices":[{"message":{"content":"Hi, secret","reasoning":"secret"}}]}`, `"Hi"`, "secret"},
	{"a removed call", FormatOpenAI, hi, `"body":{"choices":[{"message":{"content":"Hi","tool_calls":[{"id":"secret"}]}}]}`, `"Hi"`, "secret"},
	{"redacted arguments", FormatOpenAI, calling("{}", done),
		`"body":{"choices":[{"message":{"tool_calls":[{"id":"f:0","function":{"arguments":"[\"secret\"]"}}]}}]}`, `"tool_call_id":"f:0"`, "secret"},
	{"another message with the same text", FormatOpenAI, `{"id":"b-1","role":"assistant","content":"Hi"}`,
		`"body":{"choices":[{"message":{"content":"Hi","reasoning":"own"}}]}`, `"Hi"`, "own"},
	{"a picture in a chat", FormatOpenAI, picture, `"body":{"choices":[{"message":{"images":[]}}]}`, `[{"role":"user","content":[{"type":"image_url"`, "images"},

	{"deltas", FormatAnthropic, calling(builtIn, done) + `,{"id":"a-2","role":"assistant","content":"🍕"}`,
		`"frames":[{"content_block":{"type":"server_tool_use","id":"c"},"deltas":[{"type":"input_json_delta","partial_json":"{\"n\":12345678901234567890}"}]},` +
			`{"content_block":{"type":"x_tool_result","tool_use_id":"c"}},` +
			`{"content_block":{"type":"text","text":"\ud83c"},"deltas":[{"type":"text_delta","text":"\udf55"}]},{"content_block":{"type":"thinking"}}]`,
		`"input":{"n":12345678901234567890}},{"type":"x_tool_result","tool_use_id":"c"},{"type":"text","text":"\ud83c\udf55"}]}]`, `"ok"`},
	{"only a search without a result", FormatAnthropic, calling(builtIn, missing), `"body":{"content":[{"type":"thinking"},{"type":"server_tool_use","id":"c"}]}`, `[]`, "role"},
	{"a picture of another model", FormatAnthropic, picture, `"model":"other"`, `"data":"Zm94"`, `"assistant"`},

	{"a picture without a word", FormatGemini, picture, `"body":{"candidates":[{"content":{"parts":[{"inlineData":{"data":"Zm94","new":1},"thoughtSignature":"s"}]}}]}`,
		`[{"role":"model","parts":[{"inlineData":{"data":"Zm94"},"thoughtSignature":"s"}]}]`, "user"},
	{"the value of a tool", FormatGemini, calling("{}", `"content":"[1]"`), `"frames":[{"candidates":[{"content":{"parts":[{"functionCall":{"id":"i","name":"f"}}]}}]}]`,
		`{"functionResponse":{"id":"i","name":"f","response":{"output":[1]}}}`, "args"},

	{"the type of a message", FormatResponses, hi, `"model":"other"`, `{"type":"message","role":"assistant","content":"Hi"}`, "user"},
	{"a picture as an item", FormatResponses, picture, output(`{"type":"image_generation_call","id":"c","action":"edit","result":"Zm94"}`), `"id":"c","result":"Zm94"}]`, "action"},
	{"a picture after stored reasoning", FormatResponses, picture, output(stored + `{"type":"image_generation_call","id":"c"}`), `base64,Zm94`, "generation"},
	{"a search after stored reasoning", FormatResponses, calling(builtIn, done), output(stored + `{"type":"web_search_call","id":"c"}`), `"output":"ok"`, "web_search_call"},
	{"a shell after stored reasoning", FormatResponses, calling(builtIn, done), output(stored + `{"type":"shell_call","id":"sh","call_id":"c"}`),
		`[{"type":"shell_call","call_id":"c"},{"type":"shell_call_output","call_id":"c","output":[{"stdout":"ok","stderr":"","outcome":{"type":"exit","exit_code":0}}]}]`, "function"},
	{"a shell that an old transcript lacks", FormatResponses, hi, output(`{"type":"shell_call","call_id":"c"},{"type":"message","id":"m","content":"Hi"}`), `[{"type":"message","content":"Hi"}]`, "shell"},
	{"a shell at the provider", FormatResponses, calling(builtIn, done), output(`{"type":"shell_call","call_id":"c"},{"type":"shell_call_output","call_id":"c"}`), `_output","call_id":"c"}]`, "ok"},
	{"the program's own item", FormatResponses, calling(builtIn, `"content":"{\"type\":\"new_call_output\",\"call_id\":\"c\",\"n\":1.0}"`),
		output(`{"type":"new_call","call_id":"c"}`), `{"type":"new_call_output","call_id":"c","n":1.0}`, "function"},
	{"an unknown tool", FormatResponses, calling(builtIn, done), output(`{"type":"new_call","call_id":"c"}`), "function_call_output", "new_call"},
	{"a replaced id", FormatResponses, calling(`{"providerTool":true,"providerCallId":"long"}`, done), output(`{"type":"local_shell_call","call_id":"long"}`), `"call_id":"long","output":"ok"`, `"c"`},
	{"no patch", FormatResponses, calling(builtIn, missing), output(`{"type":"apply_patch_call","call_id":"c"}`), `"status":"failed","output":"none"`, "function"},
	{"no screenshot", FormatResponses, calling(builtIn, missing), output(`{"type":"computer_call","call_id":"c"}`), blankScreen, "function"},
	{"no tools", FormatResponses, calling(builtIn, missing), output(`{"type":"tool_search_call","call_id":"c"}`), `"tool_search_output","call_id":"c","execution":"client","status":"completed","tools":[]`, "function"},
	{"no approval", FormatResponses, calling(builtIn, missing), output(`{"type":"mcp_approval_request","id":"c"}`), `"approval_request_id":"c","approve":false`, "function"},
	{"an approval", FormatResponses, calling(builtIn, `"content":"true"`), output(`{"type":"mcp_approval_request","id":"c"}`), `"approve":true`, "function"},
}

func TestOriginalReplies(t *testing.T) {
	for _, c := range replyCases {
		if got := promptOf(c.format, c.messages, recordOf(c.format, c.reply)); !strings.Contains(got, c.has) || strings.Contains(got, c.lacks) {
			t.Errorf("%s:\ngot  %s\nwant %s, without %s", c.name, got, c.has, c.lacks)
		}
	}
}

// Each record gives a prompt that is valid JSON.
func FuzzReply(f *testing.F) {
	for i, c := range replyCases {
		f.Add(uint(i), recordOf(c.format, c.reply))
	}
	f.Add(uint(0), `{"event":{"step":"model:","emitted":1,"value":{"runlog.shared":{"format":"chat","model":"m","messageId":"a",`+
		`"body":{"choices":[{"message":{"content":{"runlog.textAt":[0,"delta"]}}}]}}}}}`)
	f.Fuzz(func(t *testing.T, n uint, record string) {
		if c := replyCases[n%uint(len(replyCases))]; json.Valid([]byte(record)) {
			if got := promptOf(c.format, c.messages, record); !json.Valid([]byte(got)) {
				t.Errorf("got %s", got)
			}
		}
	})
}

func TestOnlyTheCurrentTurnOfAPromptGetsGeminisPlaceholder(t *testing.T) {
	const userMessage = `{"role":"user","content":"Pay"}`
	paid := userMessage + "," + calling("{}", `"content":"paid"`)
	for _, c := range []struct {
		messages string
		isPrompt bool
		want     int
	}{{paid + "," + paid, true, 1}, {paid + "," + userMessage, true, 0}, {paid, false, 0}} {
		got := array(Convert(objects([]byte("["+c.messages+"]")), FormatGemini, Options{Alternate: c.isPrompt}).Messages...)
		if strings.Count(string(got), noSignature) != c.want {
			t.Errorf("want %d placeholders: %s", c.want, got)
		}
	}
}
