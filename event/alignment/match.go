package alignment

import (
	"bytes"
	"context"
	"math"
	"slices"
)

// A host that takes a run over can replay it: it sends all events again from the start. This file looks for each replayed event
// in the log. An [item] is a parsed event, replayed or stored. Each class of event has its own rule:
//
//   - Strict events, such as START and END, must come in the same order as in the log.
//   - Deltas must continue the same text, but may divide it differently: "He", "llo" matches "Hello".
//   - Live events, which are CUSTOM and RAW, may be missing on either side.
//
// The [Verdict] says whether the log has the event (VerdictHeld), has only the start of its delta (VerdictRest), needs it
// appended (VerdictAppend), or lacks it at a position where nothing can be inserted (VerdictLacking).
//
// a.ahead buffers the stored events that the replay has not reproduced yet: the strict ones in order, and for each message or
// tool call its text. A text is a list of segments, each a stored delta or a "bound". A bound marks the position of an event in
// the text. For example, TEXT_MESSAGE_END is a bound in the text of its message, and no delta may pass it.
//
// a.ready has the replayed events that the log lacks. Once it has one, the log's end was reached, and no more records are read.
//
// a.matched counts the stored events that the replay has reproduced, and a.lacking the events with VerdictLacking.

// match finds an item in the log, or adds it to the ready items.
func (a *Aligner) match(ctx context.Context, it *item) (Verdict, error) {
	switch {
	case it.class == classLive:
		return a.matchLive(ctx, it)
	// matchStrict sets strictMatched. After that, only the item's delta is left to compare.
	case it.class == classStrict && !it.strictMatched:
		return a.matchStrict(ctx, it)
	case len(it.text) == 0:
		return a.matchEmpty(ctx, it)
	}
	return a.matchDelta(ctx, it)
}

// append adds an item to the ready items, which will be appended to the log.
func (a *Aligner) append(it *item) (Verdict, error) {
	// The log has events that the replay has not sent yet, for example because it interleaves two texts differently. The
	// item must wait until the replay has reproduced them.
	if !a.ahead.caughtUp() {
		if a.readyBytes > maxAheadBytes {
			return 0, a.tooFarApart(it)
		}
		if a.endsUnreachedStream(it) {
			return 0, diverged(a.ahead.first(), it, "type", "")
		}
	}
	a.ready = append(a.ready, it)
	a.readyBytes += len(it.event.Raw)
	// done is the number of bytes of the delta that the log has already.
	if it.done > 0 {
		return VerdictRest, nil
	}
	return VerdictAppend, nil
}

// endsUnreachedStream reports whether appending the item would end a chunk stream (a text that is sent as *_CHUNK events) that
// is open in the log, but that the item does not end in the replay. That stream could then not continue.
func (a *Aligner) endsUnreachedStream(it *item) bool {
	// Try the event on a copy of the log's tracker, and compare what it closes there with what it has closed in the replay. take
	// fills in there.closes. lane is the event's subagent.
	chunks := chunkTracker{open: slices.Clone(a.ahead.chunks.open)}
	there := item{typ: it.typ, fields: it.fields, lane: it.lane}
	chunks.take(&there)
	for _, key := range there.closes {
		if !slices.Contains(it.closes, key) {
			return true
		}
	}
	return false
}

// matchStrict compares a strict event with the next strict event of the log. At the log's end, the event is appended.
func (a *Aligner) matchStrict(ctx context.Context, it *item) (Verdict, error) {
	ahead := &a.ahead
	// Read ahead until the buffer has a strict event, or the log ends.
	for len(ahead.strict) == 0 {
		var read *item
		var err error
		// If events wait in a.ready, the log's end was reached. read then stays nil, as it does if readNext finds the end.
		if len(a.ready) == 0 {
			if read, err = a.readNext(ctx, it); err != nil {
				return 0, err
			}
		}
		if read != nil {
			continue
		}
		// The log has no further strict event, so this one is new.
		if err := a.checkTextBefore(it, it); err != nil {
			return 0, err
		}
		// Forget all buffered live events: the replay has left them out.
		a.passLive(math.MaxUint64)
		return a.append(it)
	}
	stored := ahead.strict[0]
	if d, differs := differ(stored, it, a.runIDs); differs {
		return 0, diverged(stored, it, d.field, d.hint(stored.typ))
	}
	if err := a.checkTextBefore(stored, it); err != nil {
		return 0, err
	}
	// The events match. In each text where the stored event is a bound, remove the segments up to and including that bound.
	// Only bounds are left before it, because checkTextBefore has found no text there.
	for _, key := range stored.bounds {
		for reached := false; !reached && len(ahead.texts[key]) > 0; ahead.shift(key) {
			reached = ahead.texts[key][0].it == stored
		}
	}
	ahead.strict = ahead.strict[1:]
	ahead.bytes -= len(stored.event.Raw)
	// Forget the stored live events before this event: the replay has left them out.
	a.passLive(stored.seq)
	if len(stored.text) == 0 {
		a.matched++ // otherwise it counts when its text is reproduced
	}
	// A chunk that opens its stream is strict, and also has a delta, which is compared next.
	if it.strictMatched = true; len(it.text) == 0 {
		return VerdictHeld, nil
	}
	return a.matchDelta(ctx, it)
}

// checkTextBefore is called when the replay sends the strict event it. It fails if the log has text before that event which the
// replay has not sent yet, such as a last delta before TEXT_MESSAGE_END. bound is the stored counterpart of the event, or the
// replayed event itself if the log has none.
func (a *Aligner) checkTextBefore(bound, it *item) error {
	ahead := &a.ahead
	// A barrier, such as RUN_FINISHED, concerns all texts. pieces counts the stored deltas that are not reproduced yet.
	if bound.barrier && ahead.pieces > 0 {
		return diverged(ahead.firstText(), it, "delta", "")
	}
	for _, key := range bound.bounds {
		for _, seg := range ahead.texts[key] {
			if seg.text != nil {
				return diverged(seg.it, it, "delta", "")
			}
			if seg.it == bound {
				break
			}
		}
	}
	return nil
}

// checkClosedStreams checks the chunk streams that a replayed event has ended: the log must not have more text in them.
//
// A chunk stream has no END event, so other events end it, and the log can have used another one than the replay. If that was a
// delta, its bound is removed here, because matchStrict removes only the bounds of strict events.
func (a *Aligner) checkClosedStreams(it *item) error {
	ahead := &a.ahead
	for _, key := range it.closes {
		list := ahead.texts[key]
		if len(list) > 0 && list[0].text != nil {
			return diverged(list[0].it, it, "delta", "")
		}
		if len(list) > 0 && list[0].it.class == classDelta {
			ahead.shift(key)
		}
	}
	return nil
}

// matchDelta compares a delta with the stored text of its id. Text beyond the log's end is appended.
func (a *Aligner) matchDelta(ctx context.Context, it *item) (Verdict, error) {
	ahead := &a.ahead
	for it.done < len(it.text) {
		if list := ahead.texts[it.key]; len(list) > 0 {
			if err := a.compareText(it, &list[0]); err != nil {
				return 0, err
			}
			continue
		}
		// The buffer has no more of this text, and ends with a barrier, such as RUN_FINISHED. So the replay has too much text.
		if ahead.blocked() {
			return 0, diverged(ahead.strict[len(ahead.strict)-1], it, "delta", "")
		}
		var read *item
		var err error
		// As in matchStrict, read stays nil at the log's end.
		if len(a.ready) == 0 {
			if read, err = a.readNext(ctx, it); err != nil {
				return 0, err
			}
		}
		if read == nil {
			return a.append(it)
		}
	}
	return VerdictHeld, nil
}

// compareText compares the rest of a replayed delta with the next stored text of its id.
func (a *Aligner) compareText(it *item, seg *segment) error {
	// The segment is a bound: the stored text ends here, but the replayed one continues.
	if seg.text == nil {
		return diverged(seg.it, it, "delta", "")
	}
	if seg.it.typ != it.typ {
		return diverged(seg.it, it, "type", "")
	}
	left := it.text[it.done:]
	n := min(len(left), len(seg.text))
	if !bytes.Equal(left[:n], seg.text[:n]) {
		return diverged(seg.it, it, "delta", "")
	}
	it.done += n
	if seg.text = seg.text[n:]; len(seg.text) == 0 {
		seg.text = emptyText // not nil, so that shift does not take it for a bound
		a.ahead.shift(it.key)
		a.matched++
	}
	return nil
}

var emptyText = []byte{}

// matchEmpty handles an event with an empty delta. Such an event has no content. So it is appended only at the end of
// the log, to keep an exact replay unchanged.
func (a *Aligner) matchEmpty(ctx context.Context, it *item) (Verdict, error) {
	ahead := &a.ahead
	for {
		// The replay is still inside the log, so the empty delta is dropped.
		if !ahead.caughtUp() && len(a.ready) == 0 {
			return VerdictHeld, nil
		}
		if len(a.ready) > 0 {
			return a.append(it)
		}
		read, err := a.readNext(ctx, it)
		switch {
		case err != nil:
			return 0, err
		case read == nil:
			return a.append(it)
		// The log has the same empty delta.
		case read.class == classDelta && len(read.text) == 0 && read.typ == it.typ && read.key == it.key:
			return VerdictHeld, nil
		}
	}
}

// matchLive looks for a CUSTOM or RAW event between the strict events around it. If the log lacks the event, it can only be
// appended at the log's end. At an earlier position, it is dropped and counted as lacking.
func (a *Aligner) matchLive(ctx context.Context, it *item) (Verdict, error) {
	ahead := &a.ahead
	hash := it.liveHash()
	if ahead.takeLive(hash) {
		a.matched++
		return VerdictHeld, nil
	}
	if len(a.ready) > 0 {
		return a.append(it)
	}
	// The event is not in the buffer. Read ahead to the next strict event, but no further than the limits of the search.
	from, bytesBefore := ahead.next, ahead.bytes
	for len(ahead.strict) == 0 && ahead.next-from < searchRecords && ahead.bytes-bytesBefore < searchBytes {
		read, err := a.readNext(ctx, it)
		switch {
		case err != nil:
			return 0, err
		// The log ends here, and the replay has reproduced all of it.
		case read == nil && ahead.caughtUp():
			return a.append(it)
		// The log ends here, but has text that the replay has not sent yet. So the event belongs before the end.
		case read == nil:
			a.lacking++
			return VerdictLacking, nil
		case read.class == classLive && ahead.takeLive(hash):
			a.matched++
			return VerdictHeld, nil
		}
	}
	a.lacking++
	return VerdictLacking, nil
}
