package steps

import (
	"cmp"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
)

// This file stores the records with which a step ends. Each function that returns a record returns the step's outcome.
// A parameter named begin is the step's start record.

// store appends events, and then a record of the step.
func (t stepCall) store(r record, before ...event.Event) error {
	if err := t.outer.stopped(); err != nil {
		return err
	}
	return t.outer.execution.store(before, r)
}

// storeOutcome stores the outcome of a step that has no function. If the cluster rejects it, that is the step's failure.
func (t stepCall) storeOutcome(r record) (record, error) {
	r.Step = t.name()
	err := t.store(r)
	if isRejected(err) {
		r = failureOf(withCode(err)).ofStep(record{Step: t.name()})
		err = t.store(r)
	}
	return r, err
}

// storeFailure stores a failure in one append: the events in before, such as withdrawals, then the result event if the step
// is a tool, and then the record.
func (t stepCall) storeFailure(r record, before []event.Event) (record, error) {
	// If the program has cancelled the step, the record names the step whose outcome came last before that. A retry needs it.
	if r.Error != nil && t.cancelledAfter != nil {
		r.CancelledAfter = t.cancelledAfter()
	}
	if t.callID != "" {
		mark := "failed"
		if r.Interrupted {
			mark = "interrupted"
		}
		err := t.store(r, append(before, resultEvent(t.callID, r.resultForReaders(), mark))...)
		if !isRejected(err) { // it is rejected if the call has a result already, or was never made
			return r, err
		}
	}
	return r, t.store(r, before...)
}

// resultForReaders returns the result of a tool that has failed. The program's error can contain secrets, so it stays in the
// record. Readers get only the texts that runlog has written, and that of a [PublicError].
func (r record) resultForReaders() string {
	isOwnFailure := len(r.By) == 0 // the program can have added to the text of an inner step
	if r.Interrupted || isOwnFailure && (r.Code == event.CodeStepTimeout || r.Code == event.CodeResultNotStored) {
		const asToolResult = true
		return r.failed(asToolResult).Text
	}
	cause := gjson.ParseBytes(r.Cause)
	return cmp.Or(cause.Get("public.message").Str, cause.Get("refusal").Str, event.ToolFailedText)
}

// storeCutOff stores that a step with [NoRepeat] has begun and never ended, and so must not run again.
func (t stepCall) storeCutOff(begin record) (record, error) {
	x := t.outer.execution
	r := record{Step: t.name(), Interrupted: true} // unrelated to the interrupts of AG-UI
	var before []event.Event
	// If only an earlier run has begun the step, this run still needs a start record for it.
	if !x.journal.history(t.name()).called() {
		before = append(before, begin.event())
	}
	if t.hasResult { // an earlier run has given the tool call a result, so it gets no second one
		return r, t.store(r, before...)
	}
	return t.storeFailure(r, before)
}

// adopt stores r, the outcome that the step has had in an earlier run: a failed one that has resumed the same interrupt.
func (t stepCall) adopt(begin, r record) (record, error) {
	// The copy of a tool's outcome has the value itself, and no reference to a result event (Result). The duration and the token
	// usage belong to the earlier run.
	r.Step, r.Result, r.TookMs, r.Usage = t.name(), "", nil, nil
	// Notes are what the step has added to the run's final event, such as an interrupt.
	t.outer.addNotes(r.Notes...)
	err := t.outer.execution.store(nil, begin, r)
	if isRejected(err) {
		return r, nil // a tool's result can be too large for a record. The next host finds it in the earlier run, too
	}
	return r, err
}
