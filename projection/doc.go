// Package projection computes from the records of a run what readers request: the transcript, the history of tool calls,
// the shared state, and an outline that says when the run was written. The function that does this is called a fold.
// Folds are pure: they read no clock, no random source and no map order. So every node computes the same bytes from the
// same records, at every offset, whether it starts from the first record or from a checkpoint.
//
// # Files
//
// Begin with fold.go, which has the [Fold] interface, and then read transcript.go. Its Apply shows the way of an event: it is
// parsed ([agui.Event]), gets unique ids (unique_ids_events.go), has its chunks expanded ([agui.ChunkStreams]), and then changes the
// messages. The prefix of a file names its group:
//
//	fold        the interface, checkpoints, and folds over a thread
//	transcript  the messages of a run or a thread
//	history     these messages in the order that models accept, and pages of them
//	tools       the history of tool calls
//	outcome     what has become of a call, for the tool history, the statistics and the prompts
//	state       AG-UI's shared state
//	outline     when a run was written, for the timeline of the web UI
//	search      the plain text of a run, for the search
//	stats       titles, counts of calls and tokens, for lists and statistics
//	unique_ids  a unique id for each message and call
//
// The rules of Apply call [MergePatch], [Terminal] and [ShortError].
//
// # Subpackages
//
// These make something of a transcript. The first two read it through a [TranscriptView].
//
//	prompt        a conversation that is shortened for a model call or a new run, and its summaries
//	connect       the events for an AG-UI client that joins in the middle of a run
//	export        the formats of model providers, and Markdown
//
// These read step records:
//
//	continuation  the steps that a run continues from earlier runs
//	steptree      the steps of a run as a tree
//	runtrace      OpenTelemetry spans
//	failedstep    the step that has ended a run
//	spending      the model calls of a run, for their prices
//	privatelist   the lists that a host keeps in step records
//
// Package words has the queries of the search. The packages in internal are the base of the folds:
//
//	agui          the protocol: fields of events, chunks, spans, older forms
//	chat          messages, with their calls, metadata and content parts
//	jsonpatch     JSON documents and patches
//	jsonbytes     JSON strings and objects
//	foldtest      what the tests share
//
// # The transcript has what the published client shows
//
// [KindTranscript] computes, record by record, the messages of "the published client", which is npm @ag-ui/client 1.0.7. It
// includes the client's enforcement (unknown fields are dropped), its chunk expansion (transformChunks) and its reducer
// (defaultApplyEvents). It does not include its verifier, because the events of a strict run were checked when they were
// appended.
//
// Producers use ids again. So before an event reaches the reducer, [uniqueIDs] gives each message and each call an id that
// is unique in the thread. Where the client would still add a second message with an id, the fold gives it another one; see
// [conversation.resolveID].
//
// Where the client would throw an error and stop reading the run, the fold ignores only the event that it cannot read. It also
// uses events in which required fields are absent, because recorded runs contain many of them. The client takes all absent
// ids for one id. Here each message and each call gets its own: see unique_ids_missing.go.
//
// After a MESSAGES_SNAPSHOT, the transcript has the order of the snapshot, while the client keeps its own.
// [connect.Joined.Snapshot] brings a client to the same order.
//
// The deprecated THINKING_* events (up to AG-UI 0.0.59) are reasoning. They have no ids, and each client creates random
// ones. Here they get numbers.
//
// # Withdrawal
//
// An END event can withdraw its message or call; see [event.WithdrawnKey]. Here the folds differ
// from the published client, which keeps everything. [connect.Joined.Withdrawal] brings a client to the same messages.
//
// # Threads
//
// A thread's runs are processed one after the other, with [BeginRun] before each. The result is what the client shows.
// [History] returns it in the form that models accept. [connect.CatchUp] sends it to a client. [prompt.Envelope] packs it for a new
// run, and the folds ignore an envelope that comes back.
//
// # Bytes
//
// A delta is a string of UTF-16 units. A producer can divide it anywhere, also between the halves of a surrogate pair.
// So text and arguments are kept as bodies of JSON strings, as the host wrote them, and joined without decoding:
// "\ud83d" and "\ude00" become one character for the reader of the result, and numbers keep all digits. Other values
// (metadata, content arrays, parts of the state) are kept as the JSON that was sent.
//
// Package [jsonbytes] explains the two words that the code has for this: the body of a JSON string, and its key.
//
// # Cost
//
// The cost of an event depends on its own length, not on the length of the transcript: messages and calls are found by
// id, and texts grow in place. The exception is MESSAGES_SNAPSHOT, which must read every message.
package projection
