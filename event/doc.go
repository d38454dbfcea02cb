// Package event defines the terms and types that programs share with runlog: identifiers, events and their parsed
// headers, the batches that hosts append, runs as readers see them, the grammar of a run, and every refusal that the
// state machine can return. The commands that travel through Raft are in package event/command.
//
// Of runlog's packages, it imports only event/encoding, event/scan and internal/rawjson. Nothing in it reads a clock or
// the environment. Only [NewAccessKey] reads a random source, so everything else can be used in Apply.
//
// An event's JSON is kept as the bytes that its host sent ([Event.Raw]). The node that receives an event parses once
// what the state machine must know about it ([ParseEvent]). The result, a [Header], is sent together with the bytes, so
// the followers parse no JSON.
//
// # Where to begin
//
// Read ids.go, agui_event.go (an [Event] and a [Batch]), run.go (a [Run] as readers see it) and refusal.go (a [Refusal]), in
// this order.
//
// # Files
//
// The prefix of a file names its subject:
//
//	agui_       AG-UI events: types, parsing, validation, the grammar of a run, closing events
//	run_        runs as readers see them: lists, search, labels, usage, retention, the change feed
//	thread_     threads: cursors and views
//	interrupt_  interrupts, and the decisions that resume them
//	step_       step records, and the views that are computed from them
//	job_        the scheduler: agents, limits, waits, children, retries, timeouts, schedules
//	stream_     Durable Streams: names, messages, and the refusals about streams and subscriptions
//	access_     access keys and grants
//	archive_    the setting and status of the archive
//	cluster_    the range of levels, eras, erasure
//
// Within a group, the suffix _refusal marks its errors.
//
// # Subpackages
//
//	alignment  compares a replay with the log of its run
//	command    has Raft's commands, their results and codecs, and the levels
//	encoding   writes and reads binary fields
//	scan       finds the parts of JSON text without decoding it
//	slots      counts the concurrency slots of agents
//
// # Words in names
//
// A name that repeats a JSON field or value keeps its word:
//
//	Asked, Question   an interrupt; raised by a run that ends with it
//	Answer, Answered  the decision that resumes an interrupt; for a tool call, its result; of a model, its reply
//	Lapsed            expired
package event
