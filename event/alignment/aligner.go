package alignment

import (
	"context"

	"github.com/runlog/runlog/event"
)

// Aligner compares a replay with the log of its run, and decides which events to append, so that the log ends up as if one host
// had written it. For example:
//
//	log:     START "Hel"                 (then the host died)
//	replay:  START "He" "llo" END
//	append:              "lo" END
//
// The caller gives each replayed event to [Aligner.Take], appends what [Aligner.Ready] returns, and reports the result with
// [Aligner.Confirm] or [Aligner.Again]. match.go says when two streams count as the same.
//
// Events are ready only when the replay has reproduced all stored events, or when it ends. So a difference is found before
// anything is written after it. An Aligner does not keep the run in memory, only a limited number of events that one side has and
// the other has not reached yet. Only one goroutine can use it.
type Aligner struct {
	ahead  readAhead    // the stored events that were read, and that the replay has not reproduced yet
	chunks chunkTracker // the texts that the replay is sending as *_CHUNK events
	// runIDs has the run's own "runId" and "threadId", for events that omit them. [units] has prepared them for comparison.
	runIDs map[string]string
	// ready contains the replayed events to append, in order. While it is not empty, the log is not read.
	ready      []*item
	readyBytes int
	ended      bool // the replay has ended

	taken, matched, skipped, lacking, appended int // see the methods with these names
}

// Stored is a run's log as an alignment reads it: each record once, from the first one.
type Stored interface {
	// Record returns the record at an offset, or false if the log ends before it. A later call can return records that
	// were appended in the meantime.
	Record(ctx context.Context, at event.Offset) (event.Record, bool, error)
}

// NewAligner returns an alignment with the log of a run. thread is the run's thread.
func NewAligner(log Stored, run event.RunID, thread event.ThreadID) *Aligner {
	a := &Aligner{runIDs: map[string]string{}}
	a.ahead.log = log
	a.ahead.texts = make(map[string][]segment)
	if run != "" {
		a.runIDs["runId"] = string(units([]byte(run)))
	}
	if thread != "" {
		a.runIDs["threadId"] = string(units([]byte(thread)))
	}
	return a
}

// Verdict is the result for one replayed event.
type Verdict uint8

// The verdicts.
const (
	// VerdictHeld: the log already has it, or its delta is empty.
	VerdictHeld Verdict = iota
	// VerdictRest: the log has the first part of its delta. The rest is appended.
	VerdictRest
	// VerdictAppend: the log does not have it.
	VerdictAppend
	// VerdictLacking: a CUSTOM or RAW event that is missing in the log, at a position before the log's end. It is counted
	// but not added, because nothing can be inserted between stored events.
	VerdictLacking
)

// Take compares the next replayed event. It keeps the event, so the event's bytes must not change.
//
// The error is a *[Diverged] or a failure to read the log. After a *[Diverged] the Aligner cannot be used any more, and
// no waiting event can be appended.
func (a *Aligner) Take(ctx context.Context, e event.Event) (Verdict, error) {
	verdict := VerdictHeld
	same, err := a.matchBytes(ctx, e)
	if err == nil && !same {
		verdict, err = a.parseAndMatch(ctx, e)
	}
	if err != nil {
		return 0, err
	}
	a.taken++
	return verdict, nil
}

// End says that the replay has ended, which can be after any event. All waiting events are then ready.
func (a *Aligner) End() {
	a.ended = true
	// A replay that has gone beyond the log's end has left out the stored CUSTOM and RAW ("live") events that it has not sent.
	// They now count as skipped.
	if a.ahead.caughtUp() && (len(a.ready) > 0 || a.appended > 0) {
		a.skipAllLive()
	}
}

// Ready returns the events to append at [Aligner.Tail], in order. It returns at most the given number of events and at
// most maxBytes of JSON, but always at least one event if any is ready.
func (a *Aligner) Ready(most, maxBytes int) []event.Event {
	// While the log has events that the replay has not reproduced, the replay can still turn out to differ.
	if len(a.ready) == 0 || !a.ended && !a.ahead.caughtUp() {
		return nil
	}
	var events []event.Event
	size := 0
	for _, it := range a.ready[:min(most, len(a.ready))] {
		// Leave out the part of the event's delta that the log has already.
		e := it.rest()
		if size += len(e.Raw); len(events) > 0 && size > maxBytes {
			break
		}
		events = append(events, e)
	}
	return events
}

// Confirm must be called when the first n events of [Aligner.Ready] were written to the log at Tail.
func (a *Aligner) Confirm(n int) {
	for _, it := range a.ready[:n] {
		// These events will never be read from the log. So the log's tracker of chunk streams gets them here.
		stored := it.untracked()
		a.ahead.chunks.take(&stored)
		a.readyBytes -= len(it.event.Raw)
	}
	a.ready = a.ready[n:]
	a.ahead.next += event.Offset(n)
	a.appended += n
}

// Again continues after a failed append of ready events: the tail had moved, or the outcome is unknown. It reads what
// the log contains now, and removes the ready events that it finds there. Set outcomeUnknown if the append may have been
// written: the events that are found then count as appended, not as matched. The log must be read as it is after the failure.
//
// The errors are those of [Aligner.Take].
func (a *Aligner) Again(ctx context.Context, outcomeUnknown bool) error {
	items, matched := a.ready, a.matched
	a.ready, a.readyBytes = nil, 0
	for _, it := range items {
		if _, err := a.match(ctx, it); err != nil {
			return err
		}
	}
	if outcomeUnknown {
		a.appended += a.matched - matched
		a.matched = matched
	}
	return nil
}

// Tail returns the offset after the last record read. It is the expected offset for the next append.
func (a *Aligner) Tail() event.Offset { return a.ahead.next }

// Through returns how many replayed events, counted from the first, need no more work: the log has them or does not
// need them. The count stops at the first event that still waits to be appended.
func (a *Aligner) Through() int {
	if len(a.ready) > 0 {
		return a.ready[0].ordinal
	}
	return a.taken
}

// Taken returns how many replayed events [Aligner.Take] has accepted without an error.
func (a *Aligner) Taken() int { return a.taken }

// Matched returns how many stored events the replay has reproduced. Stored empty deltas count when they are passed.
func (a *Aligner) Matched() int { return a.matched }

// Skipped returns how many stored CUSTOM and RAW events were missing in the replay.
func (a *Aligner) Skipped() int { return a.skipped }

// Lacking returns how many events had [VerdictLacking].
func (a *Aligner) Lacking() int { return a.lacking }

// Appended returns how many events of the replay were appended.
func (a *Aligner) Appended() int { return a.appended }
