package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A fork is a stream that begins with the messages of another stream or of a run, its source. It reads the messages before its
// first own offset from the source's log. Nothing is copied. The state counts the forks of each log ([stored.KeySource]). A deleted
// log keeps its messages until its last fork is deleted.

// branchOff makes s a fork. It determines the offset at which s leaves its source. The refusal [event.ForkSource] says that the
// source does not exist, or, with Gone, that it was deleted.
func branchOff(tx *transaction, s *stored.Stream, c *command.Fork) (event.Refusal, error) {
	b := &stored.Branch{Source: c.Source, OfRun: c.OfRun, Requested: c.Requested, Sub: c.Sub}
	var tail event.Offset
	if c.OfRun {
		r, err := tx.state.FindRun(event.RunID(c.Source))
		switch {
		case errors.Is(err, event.ErrRunNotFound):
			return &event.ForkSource{}, nil
		case errors.Is(err, event.ErrRunDeleted):
			return &event.ForkSource{Gone: true}, nil
		case err != nil:
			return nil, err
		}
		b.SID, tail = r.SID, r.Tail
		inherit(s, &stored.Stream{ContentType: command.JSONContentType})
		if s.ContentType != command.JSONContentType {
			return &event.ContentTypeConflict{ContentType: command.JSONContentType}, nil
		}
	} else {
		from, err := findStream(tx, c.Source)
		switch {
		case errors.Is(err, event.ErrStreamNotFound):
			return &event.ForkSource{}, nil
		case errors.Is(err, event.ErrStreamGone):
			return &event.ForkSource{Gone: true}, nil
		case err != nil:
			return nil, err
		}
		b.SID, tail = from.SID, from.Tail
		inherit(s, from)
		if s.ContentType != from.ContentType {
			return &event.ContentTypeConflict{ContentType: from.ContentType}, nil
		}
	}
	// The proposing node has computed the offset for one generation of the source. If the name means another stream by now,
	// that offset is outdated.
	if c.Generation != "" && c.Generation != command.Generation(b.SID.String()) {
		return &event.StaleVerdict{}, nil
	}
	// Without an offset in the command, the fork begins at the source's tail.
	b.At = tail
	if c.At != nil {
		b.At = *c.At
	}
	if b.At > tail {
		return &event.ForkOffset{Tail: tail}, nil
	}
	// Requested is the offset that a repeated request may name. If this request has named none, it is the offset that it got.
	if b.Requested == nil {
		at := b.At
		b.Requested = &at
	}
	s.Fork, s.Tail = b, b.At
	return nil, nil
}

// inherit copies the settings from the source that the fork's creation did not name.
func inherit(s, from *stored.Stream) {
	if s.ContentType == "" {
		s.ContentType = from.ContentType
	}
	if s.TtlSeconds == nil && s.ExpiresAt == nil {
		s.TtlSeconds, s.ExpiresAt = from.TtlSeconds, from.ExpiresAt
	}
}

// setForkCount stores how many forks read a log, and adds this change to the state hash (tx.effects).
func setForkCount(tx *transaction, sid stored.StreamID, n uint64) {
	if n == 0 {
		delete(tx.state.Sources, sid)
	} else {
		tx.state.Sources[sid] = n
	}
	tx.changes.SetSource(sid, n)
	tx.effects.Write(sid[:])
	tx.effect(n)
}

// addFork adds a new fork to the count of its source.
func addFork(tx *transaction, b *stored.Branch) { setForkCount(tx, b.SID, tx.state.Sources[b.SID]+1) }

// removeFork subtracts a fork from the count of its source. If the source must now be deleted, removeFork returns it.
func removeFork(tx *transaction, b *stored.Branch) (*stored.Stream, error) {
	n := tx.state.Sources[b.SID] - 1
	setForkCount(tx, b.SID, n)
	if n > 0 {
		return nil, nil
	}
	// The last fork is gone. If the source is a deleted run, its records can be removed now: from Badger (Sweep), and from the
	// archive.
	if b.OfRun {
		name, err := tx.state.FindName(event.RunID(b.Source))
		if err == nil && name.Deleted {
			tx.changes.Sweep(b.SID)
			err = eraseForkedRun(tx, b.SID)
		}
		return nil, err
	}
	// Gone marks a stream that was deleted, and was kept only for its forks.
	from, err := tx.state.StreamOf(b.SID)
	if err != nil || !from.Gone {
		return nil, err
	}
	return from, nil
}
