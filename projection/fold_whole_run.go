package projection

import (
	"encoding/json"
	"iter"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
)

// WholeRun computes three results of one run together: the transcript, the tool history and the [Tally]. The tally is what the
// run adds to lists and statistics: its calls, its tokens, and the titles of the run and its thread, which come from its
// messages.
//
// This costs less than three separate folds: it parses each event once, and takes the titles from the transcript. Only one
// goroutine can use it.
type WholeRun struct {
	tallier    *Tallier
	transcript *transcriptFold // nil once a fold has grown beyond maxBytes
	tools      *toolsFold
	maxBytes   int
	number     uint64
}

// NewWholeRun returns the folds of a run without events. number is the run's number in its thread, from 1: see [NumberRun]. If
// the transcript or the tool history grows beyond about maxBytes, only the tally is continued.
func NewWholeRun(number uint64, maxBytes int) *WholeRun {
	// A Reading gives the messages of a transcript as plain text. The tallier needs one for the titles, and w shares its
	// transcript.
	reading := NewReading(number)
	w := &WholeRun{tallier: &Tallier{reading: reading, tools: newTalliedTools()}, transcript: reading.transcript, tools: newTools(), maxBytes: maxBytes}
	w.tools.ids.beginRun(number)
	w.number = number
	return w
}

// Apply processes one record, like [Fold.Apply].
func (w *WholeRun) Apply(r event.Record) {
	var f agui.Event
	if !f.Parse(r.Raw) {
		return
	}
	now := moment{r.Offset, r.Time}
	if w.transcript == nil {
		w.tallier.apply(f, r)
		return
	}
	// The transcript must get each event once. While the tallier has its reading, it applies the event to the shared transcript.
	// It drops the reading when it knows the titles, and from then on the event must be applied here. ids.apply rewrites reused
	// ids in the event, so it gets a copy.
	if w.tallier.reading == nil {
		copied := f
		w.transcript.ids.apply(&copied)
		w.transcript.apply(&copied)
	}
	w.tallier.apply(f, r)
	w.tools.ids.apply(&f)
	w.tools.apply(&f, now)
	if max(w.transcript.Size(), w.tools.Size()) > w.maxBytes {
		w.transcript, w.tools = nil, nil
	}
}

// Tally returns the tally of the records so far.
func (w *WholeRun) Tally() *Tally {
	tally := w.tallier.Tally()
	tally.Number = w.number
	return tally
}

// Folds returns the transcript and the tool history. Both are nil if one has grown too large. A result for only the first events
// could have a message or a call that a later event withdraws, which means that it is removed from the conversation.
func (w *WholeRun) Folds() (transcript, tools Fold) {
	if w.transcript == nil {
		return nil, nil
	}
	return w.transcript, w.tools
}

// RecordedUsage returns the tokens in the step records of the run, which has ended: see [spending.Ledger.RecordedUsage].
func (w *WholeRun) RecordedUsage() json.RawMessage { return w.tallier.ledger.RecordedUsage() }

// Texts returns the plain texts of the run's messages, as a search reads them ([Reading]), and whether the run has withdrawn a
// message or a call. texts is nil if the run has grown too large.
func (w *WholeRun) Texts() (texts iter.Seq[[]byte], withdraws bool) {
	if w.transcript == nil {
		return nil, false
	}
	reading := &Reading{transcript: w.transcript}
	return func(yield func([]byte) bool) {
		for m := range reading.Messages() {
			for _, text := range m.Texts {
				if !yield(text) {
					return
				}
			}
		}
	}, len(reading.Withdrawn()) > 0
}
