package event

import (
	"encoding/json"
	"errors"
	"fmt"
)

// Refusal is an error that Apply has decided. Nothing was written, and every node decided the same. The refusal is
// final for that request. Its JSON fields are those of the problem that the gateway sends. Package client converts the
// problem back into the same value.
type Refusal interface {
	error
	// Code is the problem's code. It is the same in all versions.
	Code() string
}

// Values of the refusals, for errors.Is. If a refusal has data, the error is a value of the type with the same name.
//
// For all operations on a run:
var (
	ErrRunNotFound error = &RunNotFound{}
	ErrRunDeleted  error = &RunDeleted{}
)

// For appends:
var (
	ErrEpochRequired    error = &EpochRequired{}
	ErrFenced           error = &Fenced{}
	ErrRunEnded         error = &RunEnded{}
	ErrOffsetConflict   error = &OffsetConflict{}
	ErrProducerGap      error = &ProducerGap{}
	ErrProducerFenced   error = &ProducerFenced{}
	ErrProducerConflict error = &ProducerConflict{}
	ErrKeyConflict      error = &KeyConflict{}
	ErrTooManyProducers error = &TooManyProducers{}
	ErrInvalidEvent     error = &InvalidEvent{}
)

// For creating, deleting and leasing:
var (
	ErrRunExists  error = &RunExists{}
	ErrThreadBusy error = &ThreadBusy{}
	ErrLeaseHeld  error = &LeaseHeld{}
	ErrRunActive  error = &RunActive{}
	ErrTooLarge   error = &TooLarge{}
)

// ErrStaleVerdict is the refusal of a verdict that came too late. A verdict is a command that the leader's lessor proposes when a
// time is over, such as the expiry of a lease. Clients never see this refusal.
var ErrStaleVerdict error = &StaleVerdict{}

// ErrStaleReview is the refusal of events whose [Review] is outdated or missing. A review is the version of the thread at which
// a node has checked the events against the thread's approvals.
var ErrStaleReview error = &StaleReview{}

// ErrDiverged is the refusal of a replay that differs from the log.
var ErrDiverged error = &Diverged{}

// For reads:
var ErrOffsetOutOfRange error = &OffsetOutOfRange{}

// RunNotFound: no run with that id was ever created.
type RunNotFound struct{}

// RunDeleted: the run was deleted. Its id cannot be used again until the cluster forgets it.
type RunDeleted struct {
	Purged bool `json:"purged,omitempty"` // deleted by retention, not by a request
}

// EpochRequired: the run has been leased, so a write must name its epoch.
type EpochRequired struct {
	CurrentEpoch Epoch `json:"currentEpoch"`
}

// Fenced: the write's epoch is not the run's epoch, usually because another host has acquired the run.
type Fenced struct {
	Epoch        Epoch `json:"epoch"`
	CurrentEpoch Epoch `json:"currentEpoch"`
}

// RunEnded: the run has a terminal event. No event can follow it.
type RunEnded struct {
	TerminalOffset Offset `json:"terminalOffset"`
}

// OffsetConflict: the run has another tail than the writer expected.
type OffsetConflict struct {
	Expected Offset `json:"expected"`
	Tail     Offset `json:"tail"`
}

// ProducerGap: the producer skipped a sequence number. A producer is a client that numbers its appends, so that a retry is
// written only once.
type ProducerGap struct {
	ExpectedSeq uint64 `json:"expectedSeq"`
	ReceivedSeq uint64 `json:"receivedSeq"`
}

// ProducerFenced: the producer has already written with a higher Producer-Epoch.
type ProducerFenced struct {
	ProducerEpoch        uint64 `json:"producerEpoch"`
	CurrentProducerEpoch uint64 `json:"currentProducerEpoch"`
}

// ProducerConflict: the sequence number was already used for another body.
type ProducerConflict struct {
	Seq uint64 `json:"seq"`
}

// KeyConflict: the Idempotency-Key was already used for another request. For a creation, RunID is the run that the first
// request has created. For an append, it is empty.
type KeyConflict struct {
	RunID RunID `json:"runId,omitempty"`
}

// TooManyProducers: the run or plain stream stores the maximum number of producers, and none of them is old enough to be
// forgotten.
type TooManyProducers struct {
	Limit int `json:"limit"`
}

// InvalidEvent: the event at Index of the batch cannot follow the run's earlier events.
type InvalidEvent struct {
	Index  int    `json:"index"`
	Reason string `json:"reason"`
}

// RunExists: the run id is already used in another thread.
type RunExists struct {
	Run *Run `json:"run,omitempty"`
}

// ThreadBusy: the thread has an open run, and the request was to create a run only if there is none.
type ThreadBusy struct {
	ActiveRunID RunID `json:"activeRunId"`
}

// LeaseHeld: another holder's lease is live.
type LeaseHeld struct {
	Holder      HolderID `json:"holder"`
	ExpiresInMs *int64   `json:"expiresInMs,omitempty"`
}

// RunActive: the run is open, and the operation needs an ended run.
type RunActive struct {
	// ActiveRunID is the open run that prevents a deletion. It can be another run than the one to delete.
	ActiveRunID RunID `json:"activeRunId,omitempty"`
}

// StaleVerdict: the run has changed since the lessor decided.
type StaleVerdict struct{}

// StaleReview: the thread has changed since the node compared the events with its approvals.
type StaleReview struct{}

// Diverged: the replay differs from the log. Nothing was written after the difference.
type Diverged struct {
	Offset   Offset          `json:"offset"`   // of the first stored event that was not reproduced
	Stored   json.RawMessage `json:"stored"`   // that event
	Replayed json.RawMessage `json:"replayed"` // the replayed event at this position
	Field    string          `json:"field"`    // the first field that differs
	Hint     string          `json:"hint,omitempty"`
}

// TooLarge: the operation would store more bytes or events than allowed.
type TooLarge struct {
	What  string `json:"what"`
	Limit int    `json:"limit"`
}

// OffsetOutOfRange: the cursor is beyond the tail.
type OffsetOutOfRange struct {
	Offset Offset `json:"offset"`
	Tail   Offset `json:"tail"`
}

// The codes of the refusals.
const (
	CodeRunNotFound      = "run_not_found"
	CodeRunDeleted       = "run_deleted"
	CodeEpochRequired    = "epoch_required"
	CodeFenced           = "fenced"
	CodeRunEnded         = "run_ended"
	CodeOffsetConflict   = "offset_conflict"
	CodeProducerGap      = "producer_gap"
	CodeProducerFenced   = "producer_fenced"
	CodeProducerConflict = "producer_conflict"
	CodeKeyConflict      = "key_conflict"
	CodeTooManyProducers = "too_many_producers"
	CodeInvalidEvent     = "invalid_event"
	CodeRunExists        = "run_exists"
	CodeThreadBusy       = "thread_busy"
	CodeLeaseHeld        = "lease_held"
	CodeRunActive        = "run_active"
	CodeStaleVerdict     = "stale_verdict"
	CodeStaleReview      = "stale_review"
	CodeDiverged         = "diverged"
	CodeTooLarge         = "too_large"
	CodeOffsetOutOfRange = "offset_out_of_range"
)

func (*RunNotFound) Code() string      { return CodeRunNotFound }
func (*RunDeleted) Code() string       { return CodeRunDeleted }
func (*EpochRequired) Code() string    { return CodeEpochRequired }
func (*Fenced) Code() string           { return CodeFenced }
func (*RunEnded) Code() string         { return CodeRunEnded }
func (*OffsetConflict) Code() string   { return CodeOffsetConflict }
func (*ProducerGap) Code() string      { return CodeProducerGap }
func (*ProducerFenced) Code() string   { return CodeProducerFenced }
func (*ProducerConflict) Code() string { return CodeProducerConflict }
func (*KeyConflict) Code() string      { return CodeKeyConflict }
func (*TooManyProducers) Code() string { return CodeTooManyProducers }
func (*InvalidEvent) Code() string     { return CodeInvalidEvent }
func (*RunExists) Code() string        { return CodeRunExists }
func (*ThreadBusy) Code() string       { return CodeThreadBusy }
func (*LeaseHeld) Code() string        { return CodeLeaseHeld }
func (*RunActive) Code() string        { return CodeRunActive }
func (*StaleVerdict) Code() string     { return CodeStaleVerdict }
func (*StaleReview) Code() string      { return CodeStaleReview }
func (*Diverged) Code() string         { return CodeDiverged }
func (*TooLarge) Code() string         { return CodeTooLarge }
func (*OffsetOutOfRange) Code() string { return CodeOffsetOutOfRange }

func (*RunNotFound) Error() string { return "no such run" }
func (e *RunDeleted) Error() string {
	if e.Purged {
		return "the run ended so long ago that retention purged it; its id cannot be used again"
	}
	return "the run was deleted; its id cannot be used again"
}
func (e *EpochRequired) Error() string {
	return fmt.Sprintf("the run has been leased (epoch %d); send Run-Epoch", e.CurrentEpoch)
}
func (e *Fenced) Error() string {
	if e.Epoch == e.CurrentEpoch { // the lease was released, or the lock has expired
		return fmt.Sprintf("epoch %d has no lease that can be renewed or released; acquire a new one", e.Epoch)
	}
	return fmt.Sprintf("epoch %d may not write; the run is at epoch %d", e.Epoch, e.CurrentEpoch)
}
func (e *RunEnded) Error() string {
	return fmt.Sprintf("the run ended at offset %d", e.TerminalOffset)
}
func (e *OffsetConflict) Error() string {
	return fmt.Sprintf("expected the tail at %d; it is at %d", e.Expected, e.Tail)
}
func (e *ProducerGap) Error() string {
	return fmt.Sprintf("the producer's next sequence number is %d, not %d", e.ExpectedSeq, e.ReceivedSeq)
}
func (e *ProducerFenced) Error() string {
	return fmt.Sprintf("producer epoch %d may not write; the producer is at epoch %d", e.ProducerEpoch, e.CurrentProducerEpoch)
}
func (e *ProducerConflict) Error() string {
	return fmt.Sprintf("sequence number %d was used for another body", e.Seq)
}
func (e *KeyConflict) Error() string {
	if e.RunID == "" {
		return "the Idempotency-Key was used for an append with another body; give each append its own key"
	}
	return fmt.Sprintf("the idempotency key has created run %s, with another input or agent; give each new run its own key", e.RunID)
}
func (e *TooManyProducers) Error() string {
	return fmt.Sprintf("the run remembers %d producers, which is the limit; each is kept for at least 24 hours", e.Limit)
}
func (e *InvalidEvent) Error() string { return fmt.Sprintf("event %d: %s", e.Index, e.Reason) }
func (*RunExists) Error() string      { return "the run exists in another thread" }
func (e *ThreadBusy) Error() string {
	return fmt.Sprintf("the thread has an open run, %s", e.ActiveRunID)
}
func (e *LeaseHeld) Error() string { return fmt.Sprintf("the lease is held by %s", e.Holder) }
func (e *RunActive) Error() string {
	if e.ActiveRunID == "" {
		return "the run has not ended"
	}
	return fmt.Sprintf("run %s has not ended, and prevents the deletion. Cancel that run or wait for its end, and try again", e.ActiveRunID)
}
func (*StaleVerdict) Error() string { return "the run moved on since it was judged" }

func (*StaleReview) Error() string {
	return "another turn changed the thread while the node checked its approvals; nothing was written"
}
func (e *Diverged) Error() string {
	text := fmt.Sprintf("the replay differs from the event at offset %d in its %s", e.Offset, e.Field)
	if e.Hint != "" {
		text += ": " + e.Hint
	}
	return text
}
func (e *TooLarge) Error() string {
	return fmt.Sprintf("%s over the limit of %d", e.What, e.Limit)
}
func (e *OffsetOutOfRange) Error() string {
	return fmt.Sprintf("offset %d is beyond the tail, %d", e.Offset, e.Tail)
}

func sameCode(r Refusal, target error) bool {
	t, ok := target.(Refusal)
	return ok && t.Code() == r.Code()
}

// Is reports whether t is the same kind of refusal. So errors.Is(err, ErrFenced) is true for a *Fenced with any data.
func (e *RunNotFound) Is(t error) bool      { return sameCode(e, t) }
func (e *RunDeleted) Is(t error) bool       { return sameCode(e, t) }
func (e *EpochRequired) Is(t error) bool    { return sameCode(e, t) }
func (e *Fenced) Is(t error) bool           { return sameCode(e, t) }
func (e *RunEnded) Is(t error) bool         { return sameCode(e, t) }
func (e *OffsetConflict) Is(t error) bool   { return sameCode(e, t) }
func (e *ProducerGap) Is(t error) bool      { return sameCode(e, t) }
func (e *ProducerFenced) Is(t error) bool   { return sameCode(e, t) }
func (e *ProducerConflict) Is(t error) bool { return sameCode(e, t) }
func (e *KeyConflict) Is(t error) bool      { return sameCode(e, t) }
func (e *TooManyProducers) Is(t error) bool { return sameCode(e, t) }
func (e *InvalidEvent) Is(t error) bool     { return sameCode(e, t) }
func (e *RunExists) Is(t error) bool        { return sameCode(e, t) }
func (e *ThreadBusy) Is(t error) bool       { return sameCode(e, t) }
func (e *LeaseHeld) Is(t error) bool        { return sameCode(e, t) }
func (e *RunActive) Is(t error) bool        { return sameCode(e, t) }
func (e *StaleReview) Is(t error) bool      { return sameCode(e, t) }
func (e *StaleVerdict) Is(t error) bool     { return sameCode(e, t) }
func (e *Diverged) Is(t error) bool         { return sameCode(e, t) }
func (e *TooLarge) Is(t error) bool         { return sameCode(e, t) }
func (e *OffsetOutOfRange) Is(t error) bool { return sameCode(e, t) }

var refusals = map[string]func() Refusal{
	CodeRunNotFound:      func() Refusal { return new(RunNotFound) },
	CodeRunDeleted:       func() Refusal { return new(RunDeleted) },
	CodeEpochRequired:    func() Refusal { return new(EpochRequired) },
	CodeFenced:           func() Refusal { return new(Fenced) },
	CodeRunEnded:         func() Refusal { return new(RunEnded) },
	CodeOffsetConflict:   func() Refusal { return new(OffsetConflict) },
	CodeProducerGap:      func() Refusal { return new(ProducerGap) },
	CodeProducerFenced:   func() Refusal { return new(ProducerFenced) },
	CodeProducerConflict: func() Refusal { return new(ProducerConflict) },
	CodeKeyConflict:      func() Refusal { return new(KeyConflict) },
	CodeTooManyProducers: func() Refusal { return new(TooManyProducers) },
	CodeInvalidEvent:     func() Refusal { return new(InvalidEvent) },
	CodeRunExists:        func() Refusal { return new(RunExists) },
	CodeThreadBusy:       func() Refusal { return new(ThreadBusy) },
	CodeLeaseHeld:        func() Refusal { return new(LeaseHeld) },
	CodeRunActive:        func() Refusal { return new(RunActive) },
	CodeStaleVerdict:     func() Refusal { return new(StaleVerdict) },
	CodeStaleReview:      func() Refusal { return new(StaleReview) },
	CodeDiverged:         func() Refusal { return new(Diverged) },
	CodeTooLarge:         func() Refusal { return new(TooLarge) },
	CodeOffsetOutOfRange: func() Refusal { return new(OffsetOutOfRange) },

	CodeInterruptNotPending: func() Refusal { return new(InterruptNotPending) },
	CodeInterruptOutdated:   func() Refusal { return new(InterruptOutdated) },
	CodeThreadPurged:        func() Refusal { return new(ThreadPurged) },
	CodeKeyNotFound:         func() Refusal { return new(KeyNotFound) },
	CodeNotReady:            func() Refusal { return new(NotReady) },
	CodeForbidden:           func() Refusal { return new(DecisionForbidden) },
	CodePreconditionFailed:  func() Refusal { return new(PreconditionFailed) },
	CodeThreadNotFound:      func() Refusal { return new(ThreadNotFound) },
	CodeScheduleNotFound:    func() Refusal { return new(ScheduleNotFound) },
	CodeNotRetryable:        func() Refusal { return new(NotRetryable) },
	CodeQueueFull:           func() Refusal { return new(QueueFull) },
}

// ErrUnknownCode is returned by [DecodeRefusal] for a code that this build does not know.
var ErrUnknownCode = errors.New("unknown refusal code")

// DecodeRefusal returns the refusal with that code. It reads the refusal's data from a JSON object, which can have
// other fields too.
func DecodeRefusal(code string, fields []byte) (Refusal, error) {
	for _, known := range allRefusals {
		if mk, ok := known[code]; ok {
			return decodeRefusal(mk(), code, fields)
		}
	}
	return nil, fmt.Errorf("%w %q", ErrUnknownCode, code)
}

// allRefusals contains the refusals about runs, plain streams and subscriptions, by code.
var allRefusals = []map[string]func() Refusal{refusals, streamRefusals, subscriptionRefusals}

func decodeRefusal(r Refusal, code string, fields []byte) (Refusal, error) {
	if err := json.Unmarshal(fields, r); err != nil {
		return nil, fmt.Errorf("refusal %s: %w", code, err)
	}
	return r, nil
}

// RefusalCodes returns every code that [DecodeRefusal] knows, in no particular order.
func RefusalCodes() []string {
	var codes []string
	for _, known := range allRefusals {
		for c := range known {
			codes = append(codes, c)
		}
	}
	return codes
}
