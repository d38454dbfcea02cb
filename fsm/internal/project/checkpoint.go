package project

import (
	"errors"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// checkpoints writes and finds the checkpoints of all folds. A checkpoint is the encoded state of a fold at an offset, from
// which later reads continue. It can be used from any goroutine.
type checkpoints struct {
	every   int // the minimum size of the records between two checkpoints
	tasks   state.Tasks
	log     *slog.Logger
	written prometheus.Counter
}

// offer asks the flusher, the goroutine that writes the state to disk, to write the fold's state. If the flusher is busy, no
// checkpoint is written, and the next reader that comes this far tries again. A run that is only in the archive gets no
// checkpoints, because nothing would drop them.
func (c *checkpoints) offer(s *state.RunRead, kind projection.Kind, at event.Offset, fold projection.Fold) {
	// The read has a pointer into the archive only if this node has no copy of the run.
	if s.Pointer != nil {
		return
	}
	encoded, err := fold.MarshalBinary()
	if err != nil {
		c.log.Warn("cannot write a checkpoint", "run", s.Run.ID, "offset", at, "error", err)
		return
	}
	sid, st := s.Run.SID, s.Store
	c.tasks.Offer(st, func() error {
		// The task runs later. If the run was deleted or its local copy was dropped meanwhile, its checkpoints may have been
		// removed already, and nothing would remove this one.
		if gone, err := st.AnyDeleted([]stored.StreamID{sid}); gone || err != nil {
			return err
		}
		if dropped, err := st.Dropped(sid); dropped || err != nil {
			return err
		}
		c.written.Inc()
		return st.WriteCheckpoint(stored.CheckpointPrefix(sid, kind), at, encoded)
	})
}

// nearest returns a fold from the last checkpoint at or before offset to, or an empty fold at offset 0.
func (c *checkpoints) nearest(s *state.RunRead, kind projection.Kind, to event.Offset) (projection.Fold, event.Offset) {
	// A checkpoint can be unusable, because it is damaged or has another version. Then the next round looks for an older one:
	// limit becomes the offset of the unusable checkpoint, minus 1.
	for limit := to; ; limit-- {
		encoded, at, err := s.Store.ReadCheckpoint(stored.CheckpointPrefix(s.Run.SID, kind), limit)
		if err != nil {
			c.logUnusable(s.Run.ID, at, err)
		} else if encoded == nil {
			return newFold(s.Run, kind), 0
		} else {
			fold := newFold(s.Run, kind)
			if err = fold.UnmarshalBinary(encoded); err == nil {
				return fold, at
			}
			c.logUnusable(s.Run.ID, at, err)
		}
		if at == 0 {
			return newFold(s.Run, kind), 0
		}
		limit = at
	}
}

// logUnusable logs that a checkpoint cannot be used. After an upgrade it is normal that a checkpoint has another version.
func (c *checkpoints) logUnusable(run event.RunID, at event.Offset, err error) {
	if !errors.Is(err, projection.ErrVersion) {
		c.log.Warn("a checkpoint is ignored", "run", run, "offset", at, "error", err)
	}
}
