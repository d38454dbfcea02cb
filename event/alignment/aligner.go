package alignment

import (
	"bytes"
	"context"
	"math"

	"github.com/runlog/runlog/event"
)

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

// Aligner compares a replay with the log of its run. A replay is the whole stream of a run, sent again from its first
// event. The Aligner decides which events to append, so that the log ends up as if one host had written it.
//
// Two streams are the same if two conditions hold:
//
//   - Their strict events are the same, in the same order. The table [compared] lists the fields that count. Strict are START,
//     END, RESULT, STEP, state, snapshots, terminal events, and each other type except deltas, CUSTOM and RAW.
//   - The joined deltas of each id are the same text in UTF-16 units. So "Hel", "lo" equals "Hello". Deltas can also have
//     another position among events of other ids. But they cannot pass a strict event of their own id, a MESSAGES_SNAPSHOT or
//     a terminal event.
//
// CUSTOM and RAW events, which the code calls "live" events, can be missing on either side. Empty deltas, timestamps and
// rawEvents are ignored. It does not matter who wrote the events in the log.
//
// A chunk stream is a message or a tool call that is sent as *_CHUNK events. It has no END, so a later event closes it. Each side
// has a tracker of its open chunk streams.
//
// Events are ready to be appended only when the replay has reproduced all stored events, or when it ends. So a
// difference is found before anything is written after it.
//
// Both sides are read as streams. An Aligner does not keep the run in memory. It keeps only the events that one side
// has and the other side has not reached yet, and their number and size are limited. Only one goroutine can use it.
type Aligner struct {
	// ahead has the stored events that were read, and that the replay has not reproduced yet.
	ahead  readAhead
	chunks chunkTracker // of the replay
	// runIDs has the run's own "runId" and "threadId", for events that omit them. They are in the form in which texts are
	// compared: see [units].
	runIDs map[string]string
	// ready contains the replayed events to append, in order. While it is not empty, the log is not read.
	ready      []*item
	readyBytes int
	ended      bool // the replay has ended

	// These counts are described at the methods with the same names, such as [Aligner.Taken].
	taken, matched, skipped, lacking, appended int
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

// Matched returns how many stored events the replay has reproduced. Stored empty deltas count when they are passed.
func (a *Aligner) Matched() int { return a.matched }

// Skipped returns how many stored CUSTOM and RAW events were missing in the replay.
func (a *Aligner) Skipped() int { return a.skipped }

// Lacking returns how many events had [VerdictLacking].
func (a *Aligner) Lacking() int { return a.lacking }

// Appended returns how many events of the replay were appended.
func (a *Aligner) Appended() int { return a.appended }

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
		// These events will never be read from the log. So the log's tracker of chunk streams gets them here. A lane is the id of
		// the event's subagent.
		stored := item{typ: it.typ, fields: it.fields, lane: it.lane}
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

// End says that the replay has ended, which can be after any event. All waiting events are then ready.
func (a *Aligner) End() {
	a.ended = true
	// If the replay has gone beyond the log's end, it has left out the stored CUSTOM and RAW events that are still buffered.
	// passLive drops the buffered ones before a position, here all of them, and counts them as skipped.
	if a.ahead.caughtUp() && (len(a.ready) > 0 || a.appended > 0) {
		a.passLive(math.MaxUint64)
	}
}

// Take compares the next replayed event. It keeps the event, so the event's bytes must not change.
//
// The error is a *[Diverged] or a failure to read the log. After a *[Diverged] the Aligner cannot be used any more, and
// no waiting event can be appended.
func (a *Aligner) Take(ctx context.Context, e event.Event) (Verdict, error) {
	v := VerdictHeld
	same, err := a.takeSame(ctx, e)
	if err == nil && !same {
		it := newItem(e, &a.chunks)
		it.ordinal = a.taken
		if v, err = a.match(ctx, it); err == nil {
			// If the event closes chunk streams, the log must have no further text in them.
			err = a.checkClosedStreams(it)
		}
	}
	if err != nil {
		return 0, err
	}
	a.taken++
	return v, nil
}

// takeSame is the fast path for an exact replay: the next event in the log has the same bytes, so neither is parsed. It
// reports false if the full comparison is needed.
func (a *Aligner) takeSame(ctx context.Context, e event.Event) (bool, error) {
	ahead := &a.ahead
	// Equal bytes decide only if no event of either side waits for its counterpart, and no chunk stream is open, because the
	// next event can close it. ahead.texts has the stored deltas that wait, and ahead.live the CUSTOM and RAW events.
	if len(a.ready) > 0 || !ahead.caughtUp() || len(ahead.texts) > 0 || len(ahead.live) > 0 ||
		len(ahead.chunks.open) > 0 || len(a.chunks.open) > 0 {
		return false, nil
	}
	// A chunk can open a stream, which the trackers must record.
	switch e.Header.Type {
	case event.TypeTextMessageChunk, event.TypeToolCallChunk, event.TypeReasoningMessageChunk:
		return false, nil
	}
	rec, ok, err := ahead.log.Record(ctx, ahead.next)
	if err != nil || !ok || !bytes.Equal(rec.Raw, e.Raw) {
		return false, err
	}
	ahead.next++
	a.matched++
	return true, nil
}

// tooFarApart returns the error for streams whose order differs too much to compare them: more than [maxAheadBytes] of one
// side's events wait for the other side.
func (a *Aligner) tooFarApart(it *item) error {
	first := a.ahead.first()
	if first == nil {
		first = it
	}
	return diverged(first, it, "delta", "one of the two goes on for over 8 MiB before the other comes to this event")
}

func diverged(stored, replayed *item, field, hint string) *event.Diverged {
	return &event.Diverged{
		Offset: stored.offset, Stored: stored.event.Raw, Replayed: replayed.event.Raw, Field: field, Hint: hint,
	}
}
