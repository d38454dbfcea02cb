package alignment

import "context"

// A strict event, such as TEXT_MESSAGE_END, must equal the next strict event of the log. It is also a "bound" in the text of its
// message, which no delta can pass. If the log has "Hel", "lo", END, and the replay sends "Hel", END, the two differ. A "barrier",
// such as RUN_FINISHED, is a bound in all texts.

// matchStrict compares a replayed strict event with the next one of the log. At the log's end, the event is appended.
func (a *Aligner) matchStrict(ctx context.Context, it *item) (Verdict, error) {
	for len(a.ahead.strict) == 0 {
		read, err := a.readNext(ctx, it)
		if err != nil {
			return 0, err
		}
		if read == nil {
			return a.appendStrict(it)
		}
	}
	stored := a.ahead.strict[0]
	if d, differs := differ(stored, it, a.runIDs); differs {
		return 0, diverged(stored, it, d.field, d.hint(stored.typ))
	}
	if err := a.checkTextBefore(stored, it); err != nil {
		return 0, err
	}
	a.ahead.shiftStrict()
	a.skipLiveBefore(stored.seq)
	it.strictMatched = true
	// Most strict events have no text. But the first *_CHUNK event of a message is both its start and a delta. It counts as
	// matched only when that delta has matched, too.
	if len(stored.text) == 0 {
		a.matched++
	}
	if len(it.text) == 0 {
		return VerdictHeld, nil
	}
	return a.matchDelta(ctx, it)
}

// appendStrict appends a strict event for which the log has no counterpart.
func (a *Aligner) appendStrict(it *item) (Verdict, error) {
	if err := a.checkTextBefore(it, it); err != nil {
		return 0, err
	}
	a.skipAllLive()
	return a.append(it)
}

// checkTextBefore fails if the log has text before bound that the replay has not sent before it. bound is the stored counterpart
// of the replayed event it. If there is none, bound is that event itself, and all stored text counts as before it.
func (a *Aligner) checkTextBefore(bound, it *item) error {
	if bound.barrier && a.ahead.deltas > 0 {
		return diverged(a.ahead.firstText(), it, "delta", "")
	}
	for _, key := range bound.bounds {
		for _, seg := range a.ahead.texts[key] {
			if !seg.isBound() {
				return diverged(seg.it, it, "delta", "")
			}
			if seg.it == bound {
				break
			}
		}
	}
	return nil
}
