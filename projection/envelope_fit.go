package projection

import "slices"

// noteRoom is the part of [explanationChars] that the notes for a provider need at most.
const noteRoom = 600

// fit returns the turns to keep.
func (p Packing) fit(w envelopeWriter, turns []turn) []turn {
	_, isProvider := w.(providerMeasure)
	needsNewest := isProvider && p.ForHost && !p.OlderRun
	for _, reserved := range []int{explanationChars, noteRoom} {
		if kept := p.fitInto(w, turns, p.MaxChars-reserved); !needsNewest || newestID(kept) == newestID(turns) {
			return kept
		}
	}
	return nil
}

// newestID returns the id of the last message that is no activity.
func newestID(turns []turn) string {
	for _, t := range slices.Backward(turns) {
		if t.spoken > 0 {
			return t.messages[len(t.messages)-1].id
		}
	}
	return ""
}

func (p Packing) fitInto(w envelopeWriter, turns []turn, room int) []turn {
	n := 0
	if provider, isProvider := w.(providerMeasure); isProvider {
		if surelyFit(provider, turns, room) {
			return slices.Clone(turns)
		}
		n, room = instructions(w, turns, room)
	}
	rest := turns[n:]
	work := sinceRequest(rest)
	if pinned := total(work, func(t turn) int { return t.pinnedChars }); pinned > 0 { // they take only the room of older turns
		room = min(room, max(room-pinned, total(work, w.chars)))
	}
	kept := newest(w, rest, room)
	// The oldest of the kept turns may be cut.
	if len(work) > 1 && len(kept) <= len(work) && !p.OlderRun {
		kept = withRequest(w, work, room)
	}
	return slices.Concat(turns[:n], kept)
}

// instructions counts the instructions and the summary at the start of the conversation that fit into half of the room.
func instructions(w envelopeWriter, turns []turn, room int) (n, left int) {
	for left = room; n < len(turns) && turns[n].staysFirst(); n++ {
		size := w.chars(turns[n])
		if left-size < room/2 {
			break
		}
		left -= size
	}
	return n, left
}

// sinceRequest returns the newest message of the user, and the turns after it.
func sinceRequest(turns []turn) []turn {
	for i, t := range slices.Backward(turns) {
		if t.messages[0].role == roleUser {
			return turns[i:]
		}
	}
	return nil
}

// withRequest keeps the first turn, and the newest that fit beside it. The first leaves room for a short form of the last if
// it can, because a model would repeat a call that it does not see.
func withRequest(w envelopeWriter, turns []turn, room int) []turn {
	last := turns[len(turns)-1]
	whole := w.chars(last)
	for _, spared := range []int{w.chars(last.cut(leastOlder)), w.chars(last.cut(slices.Min(shortest))), 0} {
		if request := newest(w, turns[:1], room-min(spared, whole)); len(request) > 0 {
			return slices.Concat(request, newest(w, turns[1:], room-w.chars(request[0])))
		}
	}
	return newest(w, turns, room)
}

// shortest contains the lengths to which texts are cut. They are tried in this order until a turn fits.
var shortest = []int{20_000, 5_000, 2_000, 1_000, 500, 200, 100, 50, 20}

// leastOlder is the minimum length for texts of an older turn. If it must be cut below that, it is omitted.
const leastOlder = 200

// newest returns the newest turns that have together at most room characters.
func newest(w envelopeWriter, turns []turn, room int) []turn {
	from := len(turns)
	for from > 0 {
		n := w.chars(turns[from-1])
		if n > room {
			break
		}
		room -= n
		from--
	}
	kept := turns[from:]
	if from == 0 {
		return kept
	}
	for _, limit := range shortest {
		if len(kept) > 0 && limit < leastOlder {
			break
		}
		if t := turns[from-1].cut(limit); w.chars(t) <= room {
			return append([]turn{t}, kept...)
		}
	}
	return kept
}
