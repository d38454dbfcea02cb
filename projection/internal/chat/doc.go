// Package chat has the messages of AG-UI as the folds and the prompts keep them in memory: [Message], with its [ToolCall] and
// [Metadata]. It parses them, brings their content parts into one form, and writes them as JSON.
//
// Strings stay JSON, as they were sent: see package [jsonbytes]. Checkpoints contain the numbers of [Role] and [ContentKind].
package chat
