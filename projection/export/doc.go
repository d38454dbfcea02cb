// Package export converts AG-UI messages to the forms that other programs need: prompts for OpenAI's Chat Completions and
// Responses, for Anthropic and for Gemini, and Markdown for people.
//
// Unlike the projections, it decodes texts. Providers reject half of a surrogate pair, so it becomes U+FFFD. A model's own
// [Answer] keeps its bytes.
package export
