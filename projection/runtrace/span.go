package runtrace

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/traceparent"
)

// Span is a span of OpenTelemetry. Its times are those of the log.
type Span struct {
	ID, Parent traceparent.SpanID
	Name       string
	Remote     bool // it is a call of a model
	Start, End event.Time
	Failed     bool
	Message    string // of the failure, only if the trace may contain texts
	Attributes []Attribute
	Events     []Event
}

// Event is a moment in a span.
type Event struct {
	Name       string
	Time       event.Time
	Attributes []Attribute
}

// Attribute has a string or an int64.
type Attribute struct {
	Key   string
	Value any
}

// maxNameBytes limits what a program has named, such as a step, a model or the code of an error.
const maxNameBytes = 256

// set adds a short text, unless it is empty.
func (s *Span) set(key, text string) {
	if text != "" {
		s.Attributes = append(s.Attributes, Attribute{key, cut(text, maxNameBytes)})
	}
}

// count adds a number.
func (s *Span) count(key string, n int64) { s.Attributes = append(s.Attributes, Attribute{key, n}) }

func (s *Span) fail(kind string) {
	s.Failed = true
	s.set("error.type", kind)
}

// operation names the span as OpenTelemetry's conventions for generative AI do: the operation, and then its subject, such as a
// tool.
func (s *Span) operation(name, subject string) {
	s.Name = strings.TrimSpace(name + " " + cut(subject, maxNameBytes))
	s.set("gen_ai.operation.name", name)
}

// tokenAttributes maps the fields of AG-UI's usage.
var tokenAttributes = [...]struct{ field, attribute string }{
	{"inputTokens", "gen_ai.usage.input_tokens"},
	{"outputTokens", "gen_ai.usage.output_tokens"},
	{"cachedInputTokens", "gen_ai.usage.cache_read.input_tokens"},
	{"cacheWriteInputTokens", "gen_ai.usage.cache_creation.input_tokens"},
	{"reasoningTokens", "gen_ai.usage.reasoning.output_tokens"},
}

// setUsage adds the sums of some entries of usage. It also adds and returns the model, if there is only one.
func (s *Span) setUsage(all [][]byte) (model string) {
	for _, names := range tokenAttributes {
		sum, known := int64(0), false
		for _, one := range all {
			if value := scan.Field(one, names.field); value != nil && !scan.IsNull(value) {
				sum, known = min(sum+numberOf(value), maxNumber), true
			}
		}
		if known {
			s.count(names.attribute, sum)
		}
	}
	isOfOtherModel := func(one []byte) bool { return textIn(one, "model") != textIn(all[0], "model") }
	if len(all) == 0 || slices.ContainsFunc(all, isOfOtherModel) {
		return ""
	}
	replied := textIn(all[0], "model")
	model = cmp.Or(textIn(all[0], "requestedModel"), replied)
	s.set("gen_ai.provider.name", providerName(textIn(all[0], "provider")))
	s.set("gen_ai.request.model", model)
	if replied != model {
		s.set("gen_ai.response.model", replied)
	}
	return model
}

// usageEntries returns the entries of a run's usage. AG-UI requires a list, but a run with the lenient grammar can have one object.
func usageEntries(usage []byte) [][]byte {
	if scan.IsObject(usage) {
		return [][]byte{usage}
	}
	return elements(usage)
}

// providerName returns OpenTelemetry's name for a provider. The AI SDK adds an API to its names, as in openai.chat.
func providerName(given string) string {
	switch name, api, _ := strings.Cut(given, "."); {
	case name == "google" && strings.HasPrefix(api, "vertex"):
		return "gcp.vertex_ai"
	case name == "google":
		return "gcp.gen_ai"
	case name == "mistral":
		return "mistral_ai"
	case name == "xai":
		return "x_ai"
	case name == "amazon-bedrock":
		return "aws.bedrock"
	case name == "openai", name == "anthropic", name == "cohere", name == "deepseek", name == "groq":
		return name
	}
	return given
}

// maxNumber is the largest number that JSON readers can represent exactly.
const maxNumber = 1<<53 - 1

// numberOf returns a JSON number that is not negative, or 0.
func numberOf(value []byte) int64 {
	if len(value) == 0 {
		return 0
	}
	n, err := strconv.ParseFloat(string(value), 64)
	if err != nil || n < 0 {
		return 0
	}
	return int64(min(n, maxNumber))
}

// textOf returns the text of a JSON string. It is empty for any other value.
func textOf(value []byte) string {
	if !scan.IsString(value) {
		return ""
	}
	return string(scan.Text(value[1 : len(value)-1]))
}

func textIn(object []byte, name string) string { return textOf(scan.Field(object, name)) }

func elements(array []byte) (all [][]byte) {
	list := scan.Elements(array)
	for value, ok := list.Next(); ok; value, ok = list.Next() {
		all = append(all, value)
	}
	return all
}

// cut returns a text as valid UTF-8. After maxBytes, it ends with an ellipsis.
func cut(text string, maxBytes int) string {
	if len(text) > maxBytes {
		return strings.ToValidUTF8(text[:maxBytes], "") + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}
