package alignment

import (
	"bytes"
	"context"
)

// A replayed delta consumes the stored text of its message or tool call. If the log has "He", "llo" and the replay sends "Hel",
// then "lo" is left in the buffer for the next delta. it.done counts the bytes of the replayed delta that the log has.
//
// That buffer is a.ahead. a.append adds an item that the log lacks to a.ready, where it waits to be written. VerdictHeld
// says that there is nothing to write.

// matchDelta compares a delta with the stored text of its id. Text beyond the log's end is appended.
func (a *Aligner) matchDelta(ctx context.Context, it *item) (Verdict, error) {
	for it.done < len(it.text) {
		if segments := a.ahead.texts[it.key]; len(segments) > 0 {
			if err := a.consumeText(it, &segments[0]); err != nil {
				return 0, err
			}
			continue
		}
		// The log has no more of this text before a barrier, such as RUN_FINISHED. So the replay has too much text.
		if barrier := a.ahead.barrier(); barrier != nil {
			return 0, diverged(barrier, it, "delta", "")
		}
		read, err := a.readNext(ctx, it)
		if err != nil {
			return 0, err
		}
		if read == nil {
			return a.append(it)
		}
	}
	return VerdictHeld, nil
}

// consumeText compares the rest of a replayed delta with the next stored segment of its id, until one of them is used up.
func (a *Aligner) consumeText(it *item, seg *segment) error {
	if seg.isBound() { // the stored text ends here, but the replayed one continues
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
	seg.text = seg.text[n:]
	if len(seg.text) == 0 {
		a.ahead.shift(it.key)
		a.matched++
	}
	return nil
}

// matchEmpty handles an empty delta. It has no content, so it is dropped while the replay is inside the log. At the log's end it
// is appended, to keep an exact replay unchanged.
func (a *Aligner) matchEmpty(ctx context.Context, it *item) (Verdict, error) {
	if len(a.ready) > 0 {
		return a.append(it)
	}
	// Read on while the replay has reproduced all that was read, to see whether the log ends here.
	for a.ahead.caughtUp() {
		read, err := a.readNext(ctx, it)
		if err != nil {
			return 0, err
		}
		if atEnd := read == nil; atEnd {
			return a.append(it)
		}
		isSame := read.class == classDelta && len(read.text) == 0 && read.typ == it.typ && read.key == it.key
		if isSame {
			break
		}
	}
	return VerdictHeld, nil
}
