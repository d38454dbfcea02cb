package alignment

import (
	"bytes"
	"context"
	"math"
	"slices"
)

// This file finds each replayed event in the log. Each class of event has its own rule: strict events must come in the same
// order, deltas must continue the same text, and CUSTOM and RAW events may be missing.

// match finds an item in the log, or adds it to the ready items.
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

// append adds an item to the ready items.
func (a *Aligner) append(it *item) (Verdict, error) {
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
	if it.done > 0 {
		return VerdictRest, nil
	}
	return VerdictAppend, nil
}

// endsUnreachedStream reports whether a waiting event would end a chunk stream that is open in the log, but that the replay has
// not reached yet. That stream could then not continue.
func (a *Aligner) endsUnreachedStream(it *item) bool {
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
	s := &a.ahead
	for len(s.strict) == 0 {
		var read *item
		var err error
		if len(a.ready) == 0 {
			if read, err = a.readNext(ctx, it); err != nil {
				return 0, err
			}
		}
		if read != nil {
			continue
		}
		if err := a.checkTextBefore(it, it); err != nil {
			return 0, err
		}
		a.passLive(math.MaxUint64)
		return a.append(it)
	}
	stored := s.strict[0]
	if d, differs := differ(stored, it, a.runIDs); differs {
		return 0, diverged(stored, it, d.field, d.hint(stored.typ))
	}
	if err := a.checkTextBefore(stored, it); err != nil {
		return 0, err
	}
	for _, key := range stored.bounds {
		for reached := false; !reached && len(s.texts[key]) > 0; s.shift(key) {
			reached = s.texts[key][0].it == stored
		}
	}
	s.strict = s.strict[1:]
	s.bytes -= len(stored.event.Raw)
	a.passLive(stored.seq)
	if len(stored.text) == 0 {
		a.matched++ // otherwise it counts when its text is reproduced
	}
	if it.strictMatched = true; len(it.text) == 0 {
		return VerdictHeld, nil
	}
	return a.matchDelta(ctx, it)
}

// checkTextBefore checks the text before a strict event: the log must not have text there that the replay sends only after this
// event. bound is the stored event, or the replayed one if the log does not have it.
func (a *Aligner) checkTextBefore(bound, it *item) error {
	s := &a.ahead
	if bound.barrier && s.pieces > 0 {
		return diverged(s.firstText(), it, "delta", "")
	}
	for _, key := range bound.bounds {
		for _, seg := range s.texts[key] {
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

// checkClosedStreams checks the chunk streams that a replayed event has ended: the log must not have more text in them. In the log,
// another event may have ended such a stream. If that event was a delta, its bound is removed here.
func (a *Aligner) checkClosedStreams(it *item) error {
	s := &a.ahead
	for _, key := range it.closes {
		list := s.texts[key]
		if len(list) > 0 && list[0].text != nil {
			return diverged(list[0].it, it, "delta", "")
		}
		if len(list) > 0 && list[0].it.class == classDelta {
			s.shift(key)
		}
	}
	return nil
}

// matchDelta compares a delta with the stored text of its id. Text beyond the log's end is appended.
func (a *Aligner) matchDelta(ctx context.Context, it *item) (Verdict, error) {
	s := &a.ahead
	for it.done < len(it.text) {
		if list := s.texts[it.key]; len(list) > 0 {
			if err := a.compareText(it, &list[0]); err != nil {
				return 0, err
			}
			continue
		}
		if s.blocked() {
			return 0, diverged(s.strict[len(s.strict)-1], it, "delta", "")
		}
		var read *item
		var err error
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
		seg.text = emptyText // it was text, not a bound
		a.ahead.shift(it.key)
		a.matched++
	}
	return nil
}

var emptyText = []byte{}

// matchEmpty handles an event with an empty delta. Such an event has no content. So it is appended only at the end of
// the log, to keep an exact replay unchanged.
func (a *Aligner) matchEmpty(ctx context.Context, it *item) (Verdict, error) {
	s := &a.ahead
	for {
		if !s.caughtUp() && len(a.ready) == 0 {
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
		case read.class == classDelta && len(read.text) == 0 && read.typ == it.typ && read.key == it.key:
			return VerdictHeld, nil
		}
	}
}

// matchLive looks for a CUSTOM or RAW event between the strict events around it.
func (a *Aligner) matchLive(ctx context.Context, it *item) (Verdict, error) {
	s := &a.ahead
	hash := it.liveHash()
	if s.takeLive(hash) {
		a.matched++
		return VerdictHeld, nil
	}
	if len(a.ready) > 0 {
		return a.append(it)
	}
	from, held := s.next, s.bytes
	for len(s.strict) == 0 && s.next-from < searchRecords && s.bytes-held < searchBytes {
		read, err := a.readNext(ctx, it)
		switch {
		case err != nil:
			return 0, err
		case read == nil && s.caughtUp():
			return a.append(it)
		case read == nil:
			a.lacking++
			return VerdictLacking, nil
		case read.class == classLive && s.takeLive(hash):
			a.matched++
			return VerdictHeld, nil
		}
	}
	a.lacking++
	return VerdictLacking, nil
}
