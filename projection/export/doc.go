// Package export converts AG-UI messages to the forms that other programs need: prompts for OpenAI's Chat Completions and
// Responses, for Anthropic and for Gemini, and Markdown for people.
//
// Unlike the projections, it decodes texts. Providers reject half of a surrogate pair, so it becomes U+FFFD. A model's own
// [Reply], which is its stored reply, keeps its bytes.
//
// Begin with [Convert] in prompt.go. It decodes the messages (message.go, content_parts.go), pairs each call with its result
// (prompt_tool_calls.go), and restores the model's own replies (model_reply*.go). Each format then has a file that writes it, such as
// gemini.go, and one for its restored replies, such as gemini_reply_restore.go. OpenAI's restored replies also need
// openai_call_repair.go and responses_builtin_calls.go.
package export
