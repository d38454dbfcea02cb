package alignment

import (
	"bytes"
	"context"

	"github.com/runlog/runlog/event"
)

// This file looks for a replayed event in the log. An [item] is a parsed event of either side. Its class has the rule:
//
//   - Deltas must give the same text for each id, in UTF-16 units: "He", "llo" matches "Hello". They can move among events of
//     other ids. But they cannot pass a strict event of their own id, a MESSAGES_SNAPSHOT or a terminal event.
//   - Live events, which are CUSTOM and RAW, can be missing on either side.
//   - All others, such as START and END, are strict: they must be the same, in the same order. [compared] lists the fields that count.
//
// Empty deltas, timestamps and rawEvents are ignored. It does not matter who wrote the events in the log.
//
// The aligner has two buffers. a.ahead has the events that were read from the log, and that the replay has not reproduced yet.
// a.ready has the replayed events that the log lacks, and that wait to be appended. A "stream" is a message or a tool call that
// comes as *_CHUNK events. It has no END event, so another event closes it.

// matchBytes is the fast path for an exact replay: the next event in the log has the same bytes, so neither is parsed. It
// reports false if the full comparison is needed.
func (a *Aligner) matchBytes(ctx context.Context, e event.Event) (bool, error) {
	if len(a.ready) > 0 || !a.ahead.isEmpty() || a.canAffectChunkStreams(e.Header.Type) {
		return false, nil
	}
	rec, ok, err := a.ahead.log.Record(ctx, a.ahead.next)
	if err != nil || !ok || !bytes.Equal(rec.Raw, e.Raw) {
		return false, err
	}
	a.ahead.next++
	a.matched++
	return true, nil
}

// parseAndMatch is the full comparison.
func (a *Aligner) parseAndMatch(ctx context.Context, e event.Event) (Verdict, error) {
	it := newItem(e, &a.chunks)
	it.ordinal = a.taken
	verdict, err := a.match(ctx, it)
	if err != nil {
		return 0, err
	}
	// If the item closes a stream, the log must not have more text in it.
	return verdict, a.finishClosedStreams(it)
}

// match finds an item in the log, or adds it to the ready items. After a failed append, it gets the ready items a second time.
// It then skips what has matched already: the strict part (it.strictMatched), and the first it.done bytes of a delta.
func (a *Aligner) match(ctx context.Context, it *item) (Verdict, error) {
	switch {
	case it.class == classLive:
		return a.matchLive(ctx, it)
	case it.class == classStrict && !it.strictMatched:
		return a.matchStrict(ctx, it)
	case len(it.text) == 0:
		return a.matchEmpty(ctx, it)
	}
	return a.matchDelta(ctx, it)
}

// append adds an item that the log lacks to the ready items.
func (a *Aligner) append(it *item) (Verdict, error) {
	// The log can still have events that the replay has not sent, for example because it interleaves two texts differently. The
	// item then waits until the replay has reproduced them, if that is possible.
	if !a.ahead.caughtUp() {
		if a.readyBytes > maxAheadBytes {
			return 0, a.tooFarApart(it)
		}
		// In the log, the item would close a stream that the replay has not closed, so that stream could not continue.
		if a.endsUnreachedStream(it) {
			return 0, diverged(a.ahead.first(), it, "type", "")
		}
	}
	a.ready = append(a.ready, it)
	a.readyBytes += len(it.event.Raw)
	if logHasStartOfDelta := it.done > 0; logHasStartOfDelta {
		return VerdictRest, nil
	}
	return VerdictAppend, nil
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
