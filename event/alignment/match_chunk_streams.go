package alignment

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// A chunk stream is a message or a tool call that is sent as *_CHUNK events. It has no END: a later event closes it, and is then a
// "bound" in its text, which no delta can pass. Deltas can move, so the log and the replay can close a stream with different events.
// Each side therefore has its own tracker of open streams: a.ahead.chunks for the log, and a.chunks for the replay. A tracker lists
// in it.closes the streams that an item closes.

// canAffectChunkStreams reports whether the trackers must see the next event, because it can open or close a stream.
func (a *Aligner) canAffectChunkStreams(t event.Type) bool {
	isChunk := t == event.TypeTextMessageChunk || t == event.TypeToolCallChunk || t == event.TypeReasoningMessageChunk
	return isChunk || len(a.ahead.chunks.open) > 0 || len(a.chunks.open) > 0
}

// boundClosedStreams makes a stored delta a bound in each stream that it closes. It leaves out a stream that the replay has
// reproduced and closed already, because nothing would remove that bound.
func (a *Aligner) boundClosedStreams(stored *item) {
	for _, key := range stored.closes {
		if a.chunks.has(key) || len(a.ahead.texts[key]) > 0 {
			a.ahead.addBound(key, stored)
		}
	}
}

// finishClosedStreams fails if the log has more text in a stream that a replayed event has closed. Otherwise it removes the
// bound that [Aligner.boundClosedStreams] has set there.
func (a *Aligner) finishClosedStreams(it *item) error {
	for _, key := range it.closes {
		segments := a.ahead.texts[key]
		switch {
		case len(segments) == 0:
		case !segments[0].isBound():
			return diverged(segments[0].it, it, "delta", "")
		case segments[0].it.class == classDelta:
			a.ahead.shift(key)
		}
	}
	return nil
}

// endsUnreachedStream reports whether appending a replayed item would close a stream in the log that it does not close in the
// replay. That stream could then not continue.
func (a *Aligner) endsUnreachedStream(it *item) bool {
	trial := chunkTracker{open: slices.Clone(a.ahead.chunks.open)}
	inLog := it.untracked()
	trial.take(&inLog)
	for _, key := range inLog.closes {
		if !slices.Contains(it.closes, key) {
			return true
		}
	}
	return false
}

// untracked returns the part of an item that a tracker reads, without what a tracker has written. So the other side's can take it.
func (it *item) untracked() item { return item{typ: it.typ, fields: it.fields, lane: it.lane} }
