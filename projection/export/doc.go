// Package export converts AG-UI messages to the forms that other programs need: the messages of OpenAI's Chat
// Completions API, those of Anthropic's Messages API, and Markdown for people.
//
// Unlike the projections, it decodes texts. Providers reject half of a surrogate pair, so it becomes U+FFFD.
package export
