package stored

import "github.com/runlog/runlog/event"

// threadOverlay is the part of an [Overlay] with the changes of threads that are not on disk yet: their heads, the positions
// of their runs, and their interrupts. This file records these changes, and writes them in a flush.
type threadOverlay struct {
	Threads map[event.ThreadID]*ThreadChange
	// Heads has the heads of Threads. It also has those that only [ForgetPositions] has changed, whose threads' ids may be unknown.
	// The zero head means that the thread is forgotten.
	Heads      map[Fingerprint]*ThreadHead
	Positions  map[Position]Occupant
	Interrupts map[Fingerprint]map[Fingerprint]*Interrupt // by thread and id; nil: forgotten
}

func newThreadOverlay() threadOverlay {
	return threadOverlay{
		Threads:    make(map[event.ThreadID]*ThreadChange),
		Heads:      make(map[Fingerprint]*ThreadHead),
		Positions:  make(map[Position]Occupant),
		Interrupts: make(map[Fingerprint]map[Fingerprint]*Interrupt),
	}
}

// SetSlot records what is at a run's position in its thread: the run, or its tombstone.
func (o *Overlay) SetSlot(r *Run, p Occupant) {
	o.Grow(48) // an estimate of the bytes that this adds to the flush
	if p.Gone() {
		p.DeletedAt = o.Meta.tombstoneTime()
	}
	at := Position{FingerprintOf(r.Thread), r.Ordinal}
	o.Positions[at] = p
	// If this overlay has forgotten an earlier thread with the same id, the flush must not delete the new position.
	delete(o.removed, string(positionKey(at)))
}

// SetInterrupt records the state of an interrupt. nil means that it is forgotten.
func (o *Overlay) SetInterrupt(k InterruptKey, i *Interrupt) {
	of := o.Interrupts[k.Thread]
	if of == nil {
		of = make(map[Fingerprint]*Interrupt)
		o.Interrupts[k.Thread] = of
	}
	if _, ok := of[k.ID]; !ok {
		o.Grow(1024) // an estimate, as in SetSlot
	}
	of[k.ID] = i
	delete(o.removed, string(k.bytes()))
}

// threads writes the overlay's changes of threads.
func (w *Writer) threads(o *Overlay) {
	for fp, t := range o.Heads {
		// The zero head means that the thread is forgotten.
		if t.Next == 0 {
			w.del(ThreadHeadKey(fp))
		} else {
			w.Put(ThreadHeadKey(fp), t.encode())
		}
	}
	for id, t := range o.Threads {
		fp := FingerprintOf(id)
		// The list of threads is keyed by the time of their last activity, and Was is the time under which Badger has this one, or 0.
		// Remove the old key if that time has changed, or if the thread has no runs left (Live).
		if t.Was != 0 && (t.Was != t.Activity || t.Live == 0) {
			w.del(ActivityKey(t.Was, fp))
		}
		if t.Live > 0 {
			w.Put(ActivityKey(t.Activity, fp), []byte(id))
		}
		w.updateThreadIDIndex(o, id, t) // updates the index of thread ids
		if t.Metadata != t.WasMetadata {
			w.relabel(keyThreadLabel, fp, []byte(id), labelSource{metadata: []byte(t.WasMetadata)}, labelSource{metadata: []byte(t.Metadata)})
		}
	}
	for at, p := range o.Positions {
		w.Put(positionKey(at), p.encode())
	}
	for thread, of := range o.Interrupts {
		for id, i := range of {
			key := InterruptKey{thread, id}.bytes()
			// A forgotten interrupt keeps its key with an empty value, which readers skip.
			if i == nil {
				w.Put(key, nil)
			} else {
				w.Put(key, i.Encode())
			}
		}
	}
}
