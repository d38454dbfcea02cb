// Package event defines the terms and types that all packages of runlog share: identifiers, events and their parsed
// headers, the batches that hosts append, the commands that travel through Raft, the grammar of a run, and every
// refusal that the state machine can return.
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
// Read ids.go, agui_event.go (an [Event] and a [Batch]), run.go (a [Run] as readers see it) and command.go (a [Command] and
// its [Result]), in this order. command_kinds.go lists all commands. Package fsm/internal/rules applies them.
//
// # Files
//
// The prefix of a file names its subject:
//
//	agui_       AG-UI events: types, parsing, validation, the grammar of a run, closing events
//	command_    what all commands share: kinds, log entries, results, refusals, cost, idempotency
//	run_        runs as readers see them: lists, search, labels, usage, retention, the change feed
//	thread_     threads: cursors, views, metadata, deletion
//	lease_      leases, cancels and locks
//	interrupt_  interrupts, and the decisions that resume them
//	step_       step records, and the views that are computed from them
//	job_        the scheduler: claims, limits, waits, children, retries, timeouts, schedules
//	stream_     Durable Streams and subscriptions
//	access_     access keys and grants
//	archive_    packs, and the setting and status of the archive
//	cluster_    members, levels, eras, the clock, erasure
//
// Within a group, the suffix _command marks commands, _codec their binary encoding, and _refusal their errors.
//
// # Subpackages
//
//	alignment  compares a replay with the log of its run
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
//
// A verdict is a command that the leader proposes when a time is over. Apply checks it again.
package event
