package event

// MaxBatchEvents and MaxBatchBytes limit one append.
const (
	MaxBatchBytes  = 1 << 20
	MaxBatchEvents = 1000
)

// Event is one AG-UI event: the bytes that its host sent, and the header parsed from them.
//
// Invariant: Header is what [ParseEvent] returns for Raw. Only the node that receives the event parses it. The other
// nodes use the header in the command.
type Event struct {
	Raw    []byte // JSON object as stored; never encoded again
	Header Header
}

// Outcome is the result of a run according to its RUN_FINISHED.
type Outcome uint8

// The outcomes of AG-UI 1.0. An absent or unknown outcome means success, as in the published client. The numbers are
// persisted and must stay stable.
const (
	OutcomeSuccess   Outcome = 0
	OutcomeInterrupt Outcome = 1
	OutcomeCancelled Outcome = 2
)

// Header contains the fields of an event that the state machine needs for its decisions. An absent field is the empty
// string.
type Header struct {
	Type Type
	// ID is the id of the event's subject: messageId for TEXT_*, REASONING_* and ACTIVITY_*, toolCallId for
	// TOOL_CALL_*, stepName for STEP_*, subagentRunId for SUBAGENT_*. Of the CUSTOM events, only one has its name here:
	// [TakenEventName], which brings the messages of a queued run into this run.
	ID string
	// MessageID is the id of the message that a TOOL_CALL_RESULT creates.
	MessageID string
	// SubagentRunID names the subagent that sent the event. It is empty for the run's own agent. Each of them has its own
	// chunk streams.
	SubagentRunID string
	// RunID, ThreadID and ParentRunID are ids that RUN_STARTED and RUN_FINISHED contain.
	RunID       RunID
	ThreadID    ThreadID
	ParentRunID RunID
	// Outcome is RUN_FINISHED's.
	Outcome Outcome
	// Dialogue lists the interrupts that a RUN_STARTED resumes or a RUN_FINISHED raises. nil means none.
	Dialogue *Dialogue
	// CallsReview is for an event that can put whole tool calls into the transcript ([interrupts.ListsCalls]), and so could replace an
	// approved call. If an approval waits behind the event's run, the node that proposes the event checks this first.
	// CallsReview is the version of the thread at that check: see [Review].
	CallsReview Review
	// Named reports that a TOOL_CALL_CHUNK carries a toolCallName.
	Named bool
	// Flaw is a validation error: which of the event's own fields an AG-UI client would reject, and why. It is empty if there
	// is none. A strict run rejects an event with a flaw, and a lenient run stores it.
	Flaw string
}

// Record is an event at its position in a stream.
type Record struct {
	Offset Offset
	Epoch  Epoch // of the writer; 0 if the run was never leased
	Time   Time  // log time of the append
	Raw    []byte
}

// Producer identifies one append of an idempotent producer. Its fields are Producer-Id, Producer-Epoch and Producer-Seq
// of Durable Streams. A sequence number counts requests, not events.
type Producer struct {
	ID    ProducerID
	Epoch uint64
	Seq   uint64
	// Key replaces the other fields for an append that has only an Idempotency-Key, from [command.LevelSafeDefaults] on. The log numbers
	// such appends itself, as those of the producer without an id.
	Key IdempotencyKey
}

// Numbered reports whether the writer has numbered its append. p can be nil.
func (p *Producer) Numbered() bool { return p != nil && p.ID != "" }

// Batch is the content of one append. It is used from the HTTP body to Apply.
type Batch struct {
	Run RunID
	// Epoch is the writer's fencing token, or nil if the request named none.
	Epoch *Epoch
	// Expect is the tail that the writer expects (compare-and-set), or nil if the request named none.
	Expect *Offset
	// Producer makes it safe to repeat the request. It is nil if the request named no producer.
	Producer *Producer
	// BodyHash detects another request with the same sequence number: [command.HashBody].
	BodyHash uint64
	Events   []Event
	// Sender is set only in a secure cluster, and only if the batch can create its run.
	Sender *Sender
}
