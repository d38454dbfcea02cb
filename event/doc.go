// Package event defines the terms and types that programs share with runlog: identifiers, events and their parsed
// headers, the batches that hosts append, runs as readers see them, and every refusal that the state machine can return.
// What programs do not need is in the subpackages, such as the commands that travel through Raft and the grammar of a run.
//
// Of runlog's packages, it imports only event/encoding and event/scan. Nothing in it reads a clock, a random
// source or the environment, so all of it can be used in Apply.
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
//	agui_       AG-UI events: types, parsing, validation
//	run_        runs as readers see them: lists, search, labels, usage, retention, the change feed
//	thread_     threads: cursors and views
//	interrupt_  interrupts as readers see them
//	step_       step records, and the views that are computed from them
//	job_        the scheduler: agents, limits, waits, children, retries, timeouts, schedules
//	stream_     Durable Streams: names, messages, and the refusals about streams and subscriptions
//	access_     grants, and the reach of a caller
//	archive_    the setting and status of the archive
//	cluster_    the range of levels, eras, erasure
//
// Within a group, the suffix _refusal marks its errors.
//
// # Subpackages
//
//	accesskey   creates and parses access keys
//	alignment   compares a replay with the log of its run
//	childrun    has the ids and results of the calls that create child runs
//	command     has Raft's commands, their results and codecs, and the levels
//	encoding    writes and reads binary fields
//	grammar     checks the order of a run's events, and builds its closing events
//	imports     describes imported runs
//	interrupts  reads the terms of interrupts, and the decisions that resume them
//	reads       has the queries and results that only nodes use
//	retries     has the plan and the stored note of a retry
//	scan        finds the parts of JSON text without decoding it
//	slots       counts the concurrency slots of agents
//
// # Words in names
//
// A name that repeats a JSON field or value keeps its word:
//
//	AskedBy, AskedAt      the run that has raised an interrupt, and when
//	AnsweredBy            who has sent the decision on an interrupt
//	EarlierStep.Answered  the tool call has its result
//	Step.Answer           the reply of a model
//	Lapsed                expired
package event
