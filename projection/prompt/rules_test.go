package prompt

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/projection/internal/foldtest"
)

// requestRules has what each provider requires of the order and the content of messages. test/export checks their syntax.
//
// In an order, S is an instruction, U a message of the user, A a reply without calls, C one with calls, and R one or all of the
// results. The orders for Chat Completions and Responses include the rules of the chat templates of Gemma, Mistral and Qwen.
var requestRules = map[EnvelopeFormat]struct {
	order *regexp.Regexp
	read  func(m gjson.Result) requestMessage
}{
	EnvelopeOpenAI: {regexp.MustCompile(`^S?U(CR+|AU)*$`), func(m gjson.Result) requestMessage {
		return requestMessage{foldtest.StringsAt(m, "tool_calls.#.id"), foldtest.StringsAt(m, "tool_call_id"), foldtest.StringsAt(m, "content")}
	}},
	EnvelopeResponses: {regexp.MustCompile(`^S?U(A*C+R+|A+U)*$`), func(m gjson.Result) requestMessage {
		if m.Get("output").Exists() {
			return requestMessage{results: foldtest.StringsAt(m, "call_id")}
		}
		return requestMessage{calls: foldtest.StringsAt(m, "call_id"), content: foldtest.StringsAt(m, "content")}
	}},
	EnvelopeAnthropic: {regexp.MustCompile(`^U(CR|AU)*$`), func(m gjson.Result) requestMessage {
		return requestMessage{foldtest.StringsAt(m, "content.#.id"), foldtest.StringsAt(m, "content.#.tool_use_id"), foldtest.StringsAt(m, "[content.#.text,content.#.source].@flatten")}
	}},
	EnvelopeGemini: {regexp.MustCompile(`^U(CR|AU)*$`), func(m gjson.Result) requestMessage {
		return requestMessage{foldtest.StringsAt(m, "parts.#.functionCall.name"), foldtest.StringsAt(m, "parts.#.functionResponse.name"), foldtest.StringsAt(m, "[parts.#.text,parts.#.fileData,parts.#.inlineData].@flatten")}
	}},
}

// requestMessage is a message of any format.
type requestMessage struct{ calls, results, content []string }

// checkRequest returns the reason why a provider would reject a JSON array of messages.
func checkRequest(format EnvelopeFormat, messages string) error {
	letters := map[string]string{"system": "S", "developer": "S", "user": "U", "assistant": "A", "model": "A"}
	rules, order, open := requestRules[format], "", []string{}
	for _, raw := range gjson.Parse(messages).Array() {
		switch m := rules.read(raw); {
		case len(m.results) > 0:
			if !slices.Equal(m.results, open[:min(len(open), len(m.results))]) {
				return fmt.Errorf("the results %v follow the calls %v", m.results, open)
			}
			order, open = order+"R", open[len(m.results):]
		case len(open) > 0 && !strings.HasSuffix(order, "C"):
			return fmt.Errorf("the calls %v have no results", open)
		case len(m.calls) > 0:
			order, open = order+"C", append(open, m.calls...)
		case len(m.content) == 0 || slices.ContainsFunc(m.content, func(s string) bool { return strings.TrimSpace(s) == "" }):
			return errors.New("a message is blank")
		default:
			order += letters[raw.Get("role").Str]
		}
	}
	if len(open) > 0 || !rules.order.MatchString(order) {
		return fmt.Errorf("the order is %s, and the calls %v are open", order, open)
	}
	for _, m := range gjson.Parse(messages).Array()[strings.LastIndex(order, "U"):] {
		if call := m.Get("parts.#(functionCall)"); call.Exists() && call.Get("thoughtSignature").Str == "" {
			return errors.New("a call of Gemini's current turn has no signature")
		}
	}
	return nil
}
