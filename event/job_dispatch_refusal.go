package event

import "fmt"

// The codes of [NotReady] and [QueueFull].
const (
	CodeNotReady  = "not_ready"
	CodeQueueFull = "queue_full"
)

// Values of the refusals about runs that wait, for errors.Is.
var (
	ErrNotReady  error = &NotReady{}
	ErrQueueFull error = &QueueFull{}
)

// NotReady refuses a lease for one of three reasons: the run still waits, it is for another agent than the request has named, or
// it is a retry and the host may not be able to continue one.
type NotReady struct {
	// Wait is nil if the agent is the reason.
	Wait *Wait `json:"wait,omitempty"`
	// Agent is the name of the run's agent.
	Agent AgentName `json:"agent,omitempty"`
	// RetryOf is set if the run is a retry, and the request does not say that its host supports retries.
	RetryOf RunID `json:"retryOf,omitempty"`
}

// QueueFull: the thread has the maximum number of queued runs.
type QueueFull struct {
	Limit int `json:"limit"`
}

// Code is not_ready.
func (*NotReady) Code() string { return CodeNotReady }

// Code is queue_full.
func (*QueueFull) Code() string { return CodeQueueFull }

// Error says what the run waits for.
func (e *NotReady) Error() string {
	switch {
	case e.RetryOf != "":
		return "the run continues a failed one; claim it, or acquire its lease with retries: true"
	case e.Wait != nil && e.Wait.For == WaitPause:
		return "the run's agent is paused"
	case e.Wait != nil:
		return fmt.Sprintf("the run waits for its %s", e.Wait.For)
	case e.Agent == "":
		return "the run has no agent name; acquire it without one"
	}
	return "the run has an agent name; claim it, or acquire its lease with that name"
}

// Error names the limit.
func (e *QueueFull) Error() string {
	return fmt.Sprintf("the thread has %d queued runs, which is the limit", e.Limit)
}

// Is matches any [NotReady].
func (e *NotReady) Is(t error) bool { return sameCode(e, t) }

// Is matches any [QueueFull].
func (e *QueueFull) Is(t error) bool { return sameCode(e, t) }
