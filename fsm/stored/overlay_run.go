package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

// The methods with which Apply records the changes of a run in the [Overlay]. Each also adds a rough number of bytes to the
// overlay's size, with Grow or Mark.

// SetName records what a run's id stands for. For a deleted run it also sets DeletedAt, which stays 0 unless the cluster's
// retention frees the ids of deleted runs after some time (ForgetAfterMs).
func (o *Overlay) SetName(id event.RunID, n NameEntry) {
	if _, ok := o.Names[id]; !ok {
		o.Grow(len(id) + 24)
	}
	if n.Deleted {
		n.DeletedAt = o.Meta.tombstoneTime()
	}
	o.Names[id] = n
}

// SetRun makes r the overlay's own copy of a run, which may be changed.
func (o *Overlay) SetRun(r *Run) {
	if _, ok := o.Runs[r.SID]; !ok {
		o.Grow(512)
	}
	o.Runs[r.SID] = r
}

// DropRun removes a deleted run. It stores nil, so that readers do not look in older overlays or in Badger. kept says that
// forks still read its records.
func (o *Overlay) DropRun(r *Run, kept bool) {
	o.Relabel(r) // so that the flush removes the run from the index of labels
	o.Mark(r.SID, changeDeleted, 256)
	o.Runs[r.SID] = nil
	// The flush marks the runs in Doomed, and a background sweep removes their keys later.
	o.Doomed[r.SID] = deletedRun{r.Thread, r.Parent, r.Status, kept, EndedKey(r)}
}

// ThreadOf returns the thread of a run that an overlay has changed or deleted.
func ThreadOf(o *Overlay, sid StreamID) event.ThreadID {
	if r := o.Runs[sid]; r != nil {
		return r.Thread
	}
	return o.Doomed[sid].thread
}

// deletedRun has the ids that are needed to find the keys of a deleted run.
type deletedRun struct {
	thread event.ThreadID
	parent event.RunID
	status event.Status
	kept   bool   // forks still read its records
	ended  []byte // where the index of ended runs has it; nil: nowhere
}

// Sweep schedules the removal of a deleted run's keys, which were kept for forks until now.
func (o *Overlay) Sweep(sid StreamID) {
	o.Grow(32)
	o.Swept[sid] = struct{}{}
}

type spanID struct {
	sid StreamID
	seq uint64
}

// SetSpan records a span: a message, a tool call or the like that has begun. nil says that it has ended.
func (o *Overlay) SetSpan(s StreamID, seq uint64, span *grammar.Span) {
	id := spanID{s, seq}
	if _, ok := o.spans[id]; !ok {
		size := 64
		if span != nil {
			size += len(span.ID) + len(span.Lane) // Lane is the id of the span's subagent
		}
		o.Grow(size)
	}
	o.spans[id] = span
}

// AddUsed records an id that a run has used.
func (o *Overlay) AddUsed(s StreamID, h grammar.IDHash) {
	o.Grow(40)
	o.Used[s] = append(o.Used[s], h)
}
