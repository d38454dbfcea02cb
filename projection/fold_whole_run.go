package projection

import (
	"iter"

	"github.com/runlog/runlog/event"
)

// WholeRun computes the transcript, the tool history and the [Tally] of one run together. This costs less than three
// separate folds: it parses each event once, and takes the titles from the transcript. Only one goroutine can use it.
type WholeRun struct {
	tallier    *Tallier
	transcript *transcriptFold // nil once a fold has grown beyond maxBytes
	tools      *toolsFold
	maxBytes   int
}

// NewWholeRun returns the folds of a run without events. number is as in [NumberRun]. If the transcript or the tool history
// grows beyond about maxBytes, only the tally is continued.
func NewWholeRun(number uint64, maxBytes int) *WholeRun {
	reading := NewReading(number)
	w := &WholeRun{tallier: &Tallier{reading: reading, tools: newTools()}, transcript: reading.transcript, tools: newTools(), maxBytes: maxBytes}
	w.tools.ids.beginRun(number)
	return w
}

// Apply processes one record, like [Fold.Apply].
func (w *WholeRun) Apply(r event.Record) {
	var f eventFields
	if !f.parse(r.Raw) {
		return
	}
	now := moment{r.Offset, r.Time}
	if w.transcript == nil {
		w.tallier.apply(f, r)
		return
	}
	// The tallier's reading shares this transcript, and applies each event to it. The tallier drops its reading when it knows the
	// titles, and from then on the event must be applied here. ids.apply changes the event, so it gets a copy.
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
func (w *WholeRun) Tally() *Tally { return w.tallier.Tally() }

// Folds returns the transcript and the tool history. Both are nil if one has grown too large, because a part of them
// could have text that a later event withdraws.
func (w *WholeRun) Folds() (transcript, tools Fold) {
	if w.transcript == nil {
		return nil, nil
	}
	return w.transcript, w.tools
}

// Spending returns the tokens in the step records so far.
func (w *WholeRun) Spending() *Spending { return &w.tallier.spent }

// Texts returns all texts of the messages that a [Reading] of the run has, and whether the run has withdrawn something.
// texts is nil if the run has grown too large.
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
