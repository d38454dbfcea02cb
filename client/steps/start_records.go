package steps

// A start record says that an attempt of a step has begun. Most steps need not wait until it is stored.

// start stores the start record of an attempt. An error means that the function must not be called.
//
// If nothing depends on the record, the step does not wait for it. A quick step then needs only one append.
func (t stepCall) start(begin record) error {
	x := t.outer.execution
	// If the lease was not confirmed recently, another host may have the run. The append then fails, so this host starts
	// nothing new.
	if t.needsStartRecord(begin) || !x.handle.LeaseConfirmed() {
		return t.store(begin)
	}
	if begin = x.withHost(begin); !x.writer.deferred.add(begin.event()) {
		return t.store(begin)
	}
	x.journal.add(begin)
	return nil
}

// needsStartRecord reports whether the step must wait until its start record is stored. That is so in five cases:
//
//   - The step has NoRepeat. Without the record, a new host would run it again.
//   - The record marks the step as unordered. Without it, a new host could give its idempotency key to another step.
//   - The run resumes an interrupt. If it fails, the next run learns from these records which steps have begun.
//   - A crash test serves the run (x.probe).
//   - The step is the tool for a call that this run is not known to have made, such as an approved call of an earlier run.
func (t stepCall) needsStartRecord(begin record) bool {
	x := t.outer.execution
	return !t.mayRepeat || begin.Unordered || x.resumesInterrupt || x.probe != nil || t.callID != "" && !x.journal.hasMade(t.callID)
}

// withHost adds the name of the host to its first start record.
func (x *execution) withHost(r record) record {
	if r.Begin != "" && !x.hostNamed.Swap(true) {
		r.Host = x.handle.Run().Lease.Holder
	}
	return r
}
