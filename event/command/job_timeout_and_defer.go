package command

import "github.com/runlog/runlog/event"

// Ending has a run's timeouts, the reason why it was stopped, and the state of a deferred child. It is a part of [Dispatch],
// which runs from before [LevelEndings] lack.
type Ending struct {
	// Timeout is the run's own. It begins when the first host gets the run.
	Timeout Timeout
	// CallTimeout limits the call whose child this run is. It begins with the call, and passes to the runs that resume the
	// child's interrupts.
	CallTimeout Timeout
	Stop        event.Stop
	// Work is set if the run resumes an interrupt or is a retry. It is the run with which this chain of resumes and retries
	// began. The runs of a chain share their children.
	Work event.RunID
	// Interrupted says that the run is a child, and has pending interrupts. The first of them expires at ExpiresAt, or never if that is 0.
	Interrupted bool
	ExpiresAt   event.Time
	// DeferOn is set for a deferred child, and for the runs that continue it. The child starts if its caller ends with one of
	// these statuses. CallerStatus is the status with which the caller has ended, and empty before that.
	DeferOn      event.StatusSet
	CallerStatus event.Status
	// Cleanups is the number of deferred children that became ready because the run had failed, was lost or was cancelled.
	Cleanups int
	// Forced says that the run is a retry with [CreateRun.Force].
	Forced bool
}

// Timeout is the time that something may take. The zero value is no limit.
type Timeout struct {
	Ms int64
	At event.Time // 0: the time has not begun
}

// Begun returns the timeout whose time begins now.
func (t Timeout) Begun(now event.Time) Timeout {
	if t.Ms > 0 {
		t.At = now + event.Time(t.Ms)
	}
	return t
}

// FirstTimeout returns the one of the two timeouts that ends first, as far as that is known.
func (e *Ending) FirstTimeout() Timeout {
	own, call := e.Timeout, e.CallTimeout
	// The run's own timeout is first if the call has none, or if it has begun and ends earlier. A call's timeout has always
	// begun.
	if call.Ms == 0 || own.At != 0 && own.At < call.At {
		return own
	}
	return call
}

// TimeOut is the leader's verdict that a run or its call has timed out, or that an interrupt of a child has expired. Apply
// refuses it (StaleVerdict) if the log's time is earlier.
type TimeOut struct{ Run event.RunID }

// Kind returns the command's number.
func (TimeOut) Kind() Kind { return KindTimeOut }
