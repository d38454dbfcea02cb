// Package grammar checks the order of a run's events, and builds the events that the cluster itself adds to a run.
//
// The grammar of a run says in which order its events may come. For example, TEXT_MESSAGE_CONTENT needs an open message.
// Apply checks each append with a [Walk]. A strict run rejects events that break the grammar, and a lenient run only tracks
// what is open.
//
// A [Span] is something that has begun and not ended, such as a message or a tool call. A lane is the agent or subagent that an
// event comes from. A chunk stream is a span that consists of *_CHUNK events. It has no END event, so other events end it. A lane
// has at most one open chunk stream.
//
// [Progress] has the list of a run's spans. Its method end removes a span, except a tool call that has no result yet. That stays
// in the list, marked as Ended, until the result comes.
//
// Begin with spans.go and walk.go. closing_events.go ends the spans of a run that the cluster ends, and waiting_event.go says that a
// run waits. Apply calls all of them, so nothing here reads a clock, a random source or the environment.
package grammar
