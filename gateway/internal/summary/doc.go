// Package summary handles summarized=true for transcripts, prompts and claims. A host then gets the short conversation, in
// which a summary replaces the older messages.
package summary
