package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
)

// stateFold computes AG-UI's shared state from STATE_SNAPSHOT and STATE_DELTA. The state starts as {}.
type stateFold struct {
	doc *jsonpatch.Document
	set bool // an event has set or changed the state
}

func newState() *stateFold { return &stateFold{doc: jsonpatch.NewDocument([]byte("{}"))} }

// Apply processes one record. A patch that cannot be applied changes nothing.
func (s *stateFold) Apply(r event.Record) {
	var f agui.Event
	if !f.Parse(r.Raw) {
		return
	}
	switch f.Type {
	case event.TypeStateSnapshot:
		s.doc, s.set = jsonpatch.NewDocument(f.Get(agui.FieldSnapshot)), true
	case event.TypeStateDelta:
		if ops, ok := jsonpatch.Parse(f.Get(agui.FieldDelta)); ok && s.doc.Apply(ops) {
			s.set = true
		}
	}
}

// AppendJSON appends the state.
func (s *stateFold) AppendJSON(dst []byte) []byte { return s.doc.AppendJSON(dst) }

// Size estimates the serialised size in bytes.
func (s *stateFold) Size() int { return s.doc.Size + 8 }

// MarshalBinary returns the fold's checkpoint: whether the state is set, and its JSON.
func (s *stateFold) MarshalBinary() ([]byte, error) {
	e := newEncoder(KindState, stateVersion, s.Size())
	e.Flag(s.set)
	e.Bytes(s.doc.AppendJSON(nil))
	return e.B, nil
}

// UnmarshalBinary replaces the fold.
func (s *stateFold) UnmarshalBinary(data []byte) error {
	d, err := newDecoder(KindState, stateVersion, data)
	if err != nil {
		return err
	}
	n := stateFold{set: d.Flag()}
	n.doc = jsonpatch.NewDocument(d.Bytes())
	if err := d.end(); err != nil {
		return err
	}
	*s = n
	return nil
}

// IsStateSet reports whether a fold is of [KindState], and an event has set or changed its state.
func IsStateSet(state Fold) bool {
	s, ok := state.(*stateFold)
	return ok && s.set
}
