package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How commands find, create, change and delete plain streams, which are the Durable Streams that are no runs.
//
// A command changes only the copy of a stream in the active overlay (tx.changes), which holds the changes that are not on disk yet.

// findStream returns the stream with that name, as commands see it. If the stream's time is over, it counts as deleted,
// even if its end was not applied yet.
func findStream(tx *transaction, name event.StreamName) (*stored.Stream, error) {
	s, err := tx.state.FindStream(name)
	switch {
	case err != nil:
		return nil, err
	// The stream is deleted, but its name stays in use, because forks still read its messages.
	case s.Gone:
		return nil, event.ErrStreamGone
	case s.Overdue(tx.clocks()):
		return nil, event.ErrStreamNotFound
	}
	return s, nil
}

// refuseStream converts a refusal of [findStream] to a result. Other errors mean damage.
func refuseStream(err error) (command.Result, error) {
	if errors.Is(err, event.ErrStreamNotFound) || errors.Is(err, event.ErrStreamGone) {
		return refuse(err), nil
	}
	return command.Result{}, err
}

// streamResult returns the result with the stream's current state.
func streamResult(tx *transaction, s *stored.Stream) command.Result {
	return command.Result{Stream: &command.StreamResult{Stream: s.View(tx.clocks())}}
}

// addStream adds a new stream to the state.
func addStream(tx *transaction, s *stored.Stream) {
	o := tx.changes
	o.SetStreamName(s.Name, stored.NameEntry{SID: s.SID})
	o.SetStream(s)
	// Tell the next flush that the stream is new. 40 is an estimate of the bytes that it must write for this.
	o.Mark(s.SID, stored.ChangeCreated, 40)
	// StreamNames has a hash of each name, and decides whether a stream exists.
	tx.state.StreamNames.Add(stored.FingerprintOf(s.Name))
	if s.Expires() {
		tx.state.Expiries.Add(s)
	}
}

// writableStream returns the active overlay's copy of the stream, which can be changed.
func writableStream(tx *transaction, s *stored.Stream) *stored.Stream {
	if tx.changes.Streams[s.SID] == s {
		return s
	}
	copied := *s
	tx.changes.SetStream(&copied)
	return &copied
}

// streamChanged adds the stream to the state hash and wakes its readers.
func streamChanged(tx *transaction, s *stored.Stream) {
	tx.effects.Write(s.Encode())
	tx.touch(state.WatchedStream(s.Name))
}

// dropStream removes a stream from the state. The flusher removes its keys later.
func dropStream(tx *transaction, s *stored.Stream) {
	o := tx.changes
	o.SetStreamName(s.Name, stored.NameEntry{SID: s.SID, Deleted: true})
	o.DropStream(s)
	tx.state.StreamNames.Remove(stored.FingerprintOf(s.Name))
	tx.state.Cache.ForgetStream(s)
	// The stream's bytes are still in this node's files. Note that a later erasure must remove them.
	recordErasure(tx)
	// tx.effects becomes the state hash.
	tx.effects.WriteString("dropped")
	tx.effects.Write(s.SID[:])
}
