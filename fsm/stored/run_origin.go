package stored

import (
	"github.com/runlog/runlog/event"
)

// Origin says who has created a run, and which run it continues. A retry is a new run that continues a failed one, its parent. In a
// cluster without access control, only retries have an origin.
type Origin struct {
	By event.Creator
	// First is set if the run retries its parent. It is the run with which the chain of retries began, and FirstBy has
	// created that run.
	First   event.RunID
	FirstBy event.Creator
}

func (o *Origin) encode(e *Encoder) {
	for _, text := range []string{string(o.By.Key), o.By.Sub, string(o.First), string(o.FirstBy.Key), o.FirstBy.Sub} {
		e.Text(text)
	}
}

func decodeOrigin(d *Decoder) *Origin {
	creator := func() event.Creator { return event.Creator{Key: event.KeyID(d.Text()), Sub: d.Text()} }
	return &Origin{By: creator(), First: event.RunID(d.Text()), FirstBy: creator()}
}

// SetOrigin is called for a new run. sender is the credential of the request, or nil. retried is nil unless the run is a retry.
func (h *Head) SetOrigin(sender *event.Sender, retried *Run) {
	var o Origin
	if sender != nil {
		o.By = sender.Creator
	}
	if retried != nil {
		if o.First, o.FirstBy = retried.First(), retried.Author(); o.First == "" {
			o.First = retried.ID
		}
	}
	if o != (Origin{}) {
		h.Origin = &o
	}
}

// First returns the run with which the chain of retries began, or "" if the run is no retry.
func (h *Head) First() event.RunID {
	if h.Origin == nil {
		return ""
	}
	return h.Origin.First
}

// RetryOf returns the failed run that this one continues, or "".
func (h *Head) RetryOf() event.RunID {
	if h.First() == "" {
		return ""
	}
	return h.Parent
}

// Retries reports whether this run is a retry of the run failed.
func (h *Head) Retries(failed *Run) bool { return h.RetryOf() == failed.ID }

// Author returns who has written the run's input. A retry only repeats the input of its first run.
func (h *Head) Author() event.Creator {
	switch {
	case h.Origin == nil:
		return event.Creator{}
	case h.Origin.First != "":
		return h.Origin.FirstBy
	}
	return h.Origin.By
}

// Failed reports whether a retry can continue the run: it has failed, is lost, or is a child that got no decision in time
// ([Head.Undecided]).
func (h *Head) Failed() bool {
	return h.Status == event.StatusFailed || h.Status == event.StatusLost || h.Undecided()
}

// MayContinue reports whether an open retry can need the steps of an ended run.
func (o *OpenRuns) MayContinue(r *Run) bool { return o.RetryAfter(r) != nil }

// RetryAfter returns the oldest open retry that can need the steps of an ended run, or nil. It does not follow the chain of
// retries: if r has failed, each open retry that was created later in its thread counts.
func (o *OpenRuns) RetryAfter(r *Run) *OpenRun {
	if !r.Failed() {
		return nil
	}
	for _, open := range o.InThread(r.Thread) {
		if open.Retry && open.Ordinal > r.Ordinal {
			return open
		}
	}
	return nil
}

// showOrigin copies the origin into v, which is the run as the API shows it.
func (h *Head) showOrigin(v *event.Run) {
	v.RetryOf, v.FirstRunID = h.RetryOf(), h.First()
	if h.Origin != nil && h.Origin.By.Key != "" {
		v.CreatedBy = new(h.Origin.By)
	}
}
