package event

// CallOutcome says what has become of a tool call, and so whether it has taken effect.
type CallOutcome string

// The outcomes of a tool call.
const (
	// CallSucceeded: the tool has given a result, which may be withheld from readers.
	CallSucceeded CallOutcome = "succeeded"
	// CallFailed: the tool has given a result that reports an error.
	CallFailed CallOutcome = "failed"
	// CallWaiting: an interrupt about the call waits for its first decision.
	CallWaiting CallOutcome = "waiting"
	// CallDenied: the call needed an approval, and was closed without ever getting one.
	CallDenied CallOutcome = "denied"
	// CallInterrupted: the call has no result of its tool, but may have had its effect.
	CallInterrupted CallOutcome = "interrupted"
	// CallOpen: a host or a frontend can still give the call its result.
	CallOpen CallOutcome = "open"
)
