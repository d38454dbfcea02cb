package event

import (
	"encoding/json"
	"fmt"
	"slices"
)

// This file has the terms for the end of a run: timeouts, which stop it, and deferred children, which start after it has ended.
//
// A step of one run, the caller, can start another run, its child. That is a call. If the child ends with an interrupt, a further
// run resumes it, and the same call goes on. The runs "above" a run are its caller, the caller's caller, and so on.

// Limits for timeouts and deferred children.
const (
	MaxTimeoutMs = MaxStartMs
	// MaxDeferred is the number of deferred children of one run.
	MaxDeferred = 1000
	// MaxDeferredBytes is the size of their RUN_STARTED events together, because a retry copies them in one command.
	MaxDeferredBytes = 8 << 20
)

// The codes with which timeouts end runs and calls.
const (
	CodeRunTimeout       = "run_timeout"      // of a RUN_ERROR
	CodeStepTimeout      = "step_timeout"     // of a [Call] whose child has timed out
	CodeInterruptExpired = "question_expired" // of a [Call] whose child has got no decision in time
)

// CodeResultNotStored is the code in the record of a step whose function has returned, but whose result or events could not be
// stored. The function has had its effect, so no retry runs it again.
const CodeResultNotStored = "result_not_stored"

// Stop says why the cluster has stopped a run, or has closed the interrupts of a child. The numbers are stored.
type Stop uint8

// The reasons. A cancel of the run itself has none.
const (
	StopNone    Stop = 0
	StopCaller  Stop = 1 // a run above it was cancelled
	StopTimeout Stop = 2 // the run, its call or a run above it has timed out
	StopExpiry  Stop = 3 // one of its interrupts has expired
)

var stopNames = [...]string{StopCaller: "caller", StopTimeout: "timeout", StopExpiry: "expiry"}

// MarshalText returns the name that the API uses.
func (s Stop) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a name. An unknown one comes from a later version, and becomes [StopNone].
func (s *Stop) UnmarshalText(name []byte) error {
	*s = Stop(max(0, slices.Index(stopNames[:], string(name))))
	return nil
}

// String returns the name that the API uses.
func (s Stop) String() string {
	if int(s) >= len(stopNames) {
		return fmt.Sprintf("stop %d", uint8(s))
	}
	return stopNames[s]
}

// StatusSet is a set of the statuses with which a run can end. Its bits are stored. Its JSON is an array of their names.
type StatusSet uint8

// endStatuses has the statuses in the order of their bits. Add only at the end.
var endStatuses = [...]Status{StatusCompleted, StatusWaiting, StatusCancelled, StatusFailed, StatusLost}

// EveryEnd has all statuses with which a run can end.
const EveryEnd StatusSet = 1<<len(endStatuses) - 1

// SetOf returns the set of these statuses. It leaves out a status with which no run can end, and ok is then false.
func SetOf(statuses ...Status) (set StatusSet, ok bool) {
	ok = true
	for _, status := range statuses {
		if bit := slices.Index(endStatuses[:], status); bit >= 0 {
			set |= 1 << bit
		} else {
			ok = false
		}
	}
	return set, ok
}

// Has reports whether a status is in the set.
func (s StatusSet) Has(status Status) bool {
	one, _ := SetOf(status)
	return s&one != 0
}

// Statuses returns the members of the set.
func (s StatusSet) Statuses() []Status {
	return slices.DeleteFunc(slices.Clone(endStatuses[:]), func(status Status) bool { return !s.Has(status) })
}

// MarshalJSON returns the array of names.
func (s StatusSet) MarshalJSON() ([]byte, error) { return json.Marshal(s.Statuses()) }

// UnmarshalJSON reads an array of names. It leaves out those of a later version.
func (s *StatusSet) UnmarshalJSON(b []byte) error {
	var statuses []Status
	err := json.Unmarshal(b, &statuses)
	*s, _ = SetOf(statuses...)
	return err
}
