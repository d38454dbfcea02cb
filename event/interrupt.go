package event

import "encoding/json"

// InterruptStatus is the status of an interrupt.
type InterruptStatus string

// The statuses of an interrupt. The RUN_STARTED of a later run resumes a pending interrupt. If that run fails, is
// cancelled or is lost, the interrupt is pending again.
const (
	InterruptPending   InterruptStatus = "pending"
	InterruptResolved  InterruptStatus = "resolved"
	InterruptCancelled InterruptStatus = "cancelled"
	// InterruptExpired is how readers see a pending interrupt after its expiresAt. It can still be cancelled.
	InterruptExpired InterruptStatus = "expired"
	// InterruptReplaced occurs only in the refusal [InterruptNotPending]. A later run has used the id of the interrupt or of
	// its tool call again. So a decision with that id could apply to something that its sender has not seen.
	InterruptReplaced InterruptStatus = "replaced"
	// InterruptReopened occurs only in that refusal, too. The sender has not seen all earlier decisions: see [interrupts.SeenDecisionsKey].
	InterruptReopened InterruptStatus = "reopened"
)

// Verdict is what a decision says. It is empty for any other input than a yes or a no.
type Verdict string

// The verdicts of a decision.
const (
	VerdictApproved  Verdict = "approved"
	VerdictDenied    Verdict = "denied"
	VerdictMixed     Verdict = "mixed" // it approves only some of several calls
	VerdictCancelled Verdict = "cancelled"
)

// Interrupt is a request for a person's decision, with which a run has ended. This is how readers see it. Its JSON is part of
// the API.
type Interrupt struct {
	InterruptID string          `json:"interruptId"`
	RunID       RunID           `json:"runId"` // the interrupted run
	Status      InterruptStatus `json:"status"`
	Interrupt   json.RawMessage `json:"interrupt"`          // as in RUN_FINISHED's outcome
	Response    json.RawMessage `json:"response,omitempty"` // the payload of the decision; absent while pending
	ByRunID     RunID           `json:"byRunId,omitempty"`  // the run that resumed it; absent while pending
	// AnsweredBy is the credential that has sent the decision, in a secure cluster.
	AnsweredBy Creator `json:"answeredBy,omitzero"`
	// ToolCall is the call as the approver saw it, without any edit. In a [reads.ThreadView], this field is set only while the run
	// that has resolved the interrupt is open.
	ToolCall *InterruptCall `json:"toolCall,omitempty"`
	// Verdict is that of the decision. It is absent while pending.
	Verdict Verdict `json:"verdict,omitempty"`
	// EarlierDecisions are those after which the interrupt has reopened, the oldest first.
	EarlierDecisions []EarlierDecision `json:"earlierDecisions,omitempty"`
}

// EarlierDecision is a decision whose run did not succeed. Its JSON is part of the API.
type EarlierDecision struct {
	RunID      RunID           `json:"runId"`
	RunStatus  Status          `json:"runStatus"` // failed, lost or cancelled
	DecidedAt  Time            `json:"decidedAt"`
	Verdict    Verdict         `json:"verdict,omitempty"`
	Response   json.RawMessage `json:"response,omitempty"`
	AnsweredBy Creator         `json:"answeredBy,omitzero"`
	// Begun is false if no host has got the run, so that nothing was carried out.
	Begun bool `json:"begun"`
}

// NeedsKey is a field of an interrupt's metadata. With the value "write", or any other except null, only a credential with
// write on the thread can resume the interrupt. Others can only cancel the interrupt, without a payload.
const NeedsKey = "runlog.needs"

// ExpectsKey is a field of an interrupt's metadata. With the value "approval", or any other except null, a resolved decision needs
// a payload whose field approved is a boolean. Interrupts from before [command.LevelLifetimes] lack it.
const ExpectsKey = "runlog.expects"

// AskedByKey is a field in the metadata of an entry of input.resume. It names the interrupted run. The decision is rejected if
// the interrupt with that id now comes from another run.
const AskedByKey = "runlog.askedBy"

// InterruptQuery selects a page of the interrupts of all threads. The newest come first.
type InterruptQuery struct {
	Status InterruptStatus // empty: pending
	Prefix string          // of the thread's id
	Limit  int             // 0: DefaultRunLimit; at most MaxRunLimit
	Cursor string          // InterruptPage.NextCursor of the previous page

	ThreadID ThreadID  // empty: all threads
	Agent    AgentName // of the interrupted run; empty: all agents
	Outcomes bool      // adds [ListedInterrupt.CallOutcome]. The node then reads a branch for each thread of the page
}

// InterruptPage is one page of interrupts. NextCursor is empty on the last page.
type InterruptPage struct {
	Interrupts []ListedInterrupt `json:"interrupts"`
	NextCursor string            `json:"nextCursor,omitempty"`
}

// ListedInterrupt is an interrupt with what a person needs to decide on it. Its JSON is part of the API.
type ListedInterrupt struct {
	Interrupt
	ThreadID ThreadID       `json:"threadId"`
	Agent    AgentName      `json:"agent,omitempty"`
	AskedAt  Time           `json:"askedAt"`
	ToolCall *InterruptCall `json:"toolCall,omitempty"` // hides Interrupt.ToolCall, also in the JSON
	// CallOutcome is what has become of the call on the thread's newest branch, and ResultRunID the run that has given it a
	// result. They need [InterruptQuery.Outcomes], and are empty if they are unknown or the credential may not read the thread.
	CallOutcome CallOutcome `json:"callOutcome,omitempty"`
	ResultRunID RunID       `json:"resultRunId,omitempty"`
}

// Size returns the bytes of the interrupt's texts that can be large.
func (i *Interrupt) Size() int {
	size := len(i.Interrupt) + len(i.Response) + i.ToolCall.Size()
	for _, d := range i.EarlierDecisions {
		size += len(d.Response)
	}
	return size
}

// InterruptCall is the tool call that an interrupt names, as the interrupted run has stored it.
type InterruptCall struct {
	Name      string `json:"name"`
	Arguments string `json:"arguments"`
}

// Size returns the bytes of the call's texts. c can be nil.
func (c *InterruptCall) Size() int {
	if c == nil {
		return 0
	}
	return len(c.Name) + len(c.Arguments)
}
