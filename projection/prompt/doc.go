// Package prompt shortens the conversation of a transcript for a model.
//
// A prompt ([Packing.ForPrompt]) is for the next call of a model, and an [Envelope] is for the host of a new run. Both keep or omit
// whole groups: a message with the results of its tool calls. In a long chat, a summary replaces the older messages first
// ([SummarizedBranch]). Package [export] converts the result to the format of a provider.
//
// The name of a model step is a hash of its prompt. So the result depends only on the transcript and the [Packing], and older runs
// keep their rules.
//
// Begin with prompt.go. The files without a prefix belong to it, and the prefix of the others names their group:
//
//	envelope   the groups of messages, and the formats of an envelope
//	truncate   which groups an envelope or a prompt keeps
//	summarize  the conversation after a summary, and the input for the next one
package prompt
