package replica

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// Freshness says how much of the log a read must see.
type Freshness struct {
	linearizable bool          // ?consistency=linearizable: everything that was acknowledged before the read
	index        uint64        // ?minToken: the log index that the read must see; 0: no token
	Offset       *event.Offset // ?minOffset: the run's tail must have reached it
}

// FreshnessOf reads the freshness that a request requires.
func FreshnessOf(q *request.Query) Freshness {
	// OneOf takes the parameter's name, its default, and then the allowed values.
	f := Freshness{
		linearizable: q.OneOf("consistency", "local", "local", "linearizable") == "linearizable",
		Offset:       q.Offset("minOffset"),
	}
	if q.Has("minToken") {
		var ok bool
		if f.index, ok = parseToken(q.Text("minToken")); !ok {
			q.Fail("minToken", "is not the token of a response")
		}
	}
	return f
}

// State is this node's copy of the state. It can be behind the committed log. So a read waits until the copy
// is as fresh as required. It reports "not found" only after it has caught up with the leader: see [State.Prove].
type State struct {
	Log interface {
		ReadIndex(ctx context.Context) error
		WaitApplied(ctx context.Context, index uint64) error
	}
	Runs interface {
		Run(ctx context.Context, id event.RunID) (event.Run, error)
		RunHead(ctx context.Context, id event.RunID) (event.Run, error)
		Roster() *command.Roster
		Clock() command.Clock
		Applied() uint64
	}
	// Streams is nil on a node that serves no streams.
	Streams interface {
		Stream(ctx context.Context, name event.StreamName) (command.Stream, error)
	}
	Wait      time.Duration // how long a read waits at most
	Addresses Addresses     // nil: responses do not name the leader

	writes localWrites // the log indexes of the writes that went through this node
}

// Settle waits until this node's state is as fresh as f requires. It also waits for the writes that went
// through this node: those to the run with this id, or all of them if id is empty.
func (s *State) Settle(ctx context.Context, id event.RunID, f Freshness) error {
	f.index = max(f.index, s.writes.needed(id))
	if f == (Freshness{}) {
		return nil
	}
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	if f.linearizable {
		if err := s.Log.ReadIndex(ctx); err != nil {
			return unavailableIfTimedOut(ctx, err)
		}
	}
	if f.index > 0 {
		if err := s.Log.WaitApplied(ctx, f.index); err != nil {
			return unavailableIfTimedOut(ctx, err)
		}
		raise(&s.writes.state, f.index) // record that the state has this index, so later reads need not wait for it
	}
	if f.Offset != nil && id != "" {
		return s.waitTail(ctx, id, *f.Offset)
	}
	return nil
}

// Freshen waits until this node's state has everything that was acknowledged before the call, also by other nodes. So if a
// later read does not find a run, the cause is not that this node is behind.
func (s *State) Freshen(ctx context.Context) error {
	return s.Settle(ctx, "", Freshness{linearizable: true})
}

// ETagPrefix returns the beginning of each ETag that names an offset. After a restore from a backup, the same offset can
// stand for other events. So the prefix is the time of the last restore, which begins an era. It is empty if there was
// none. Call it after the read, because a restored node serves reads before its era begins.
func (s *State) ETagPrefix() string {
	if began := s.Runs.Roster().Era().Began; began != 0 {
		return strconv.FormatInt(int64(began), 36) + "."
	}
	return ""
}

// Reach waits until this node's state has the write at index.
func (s *State) Reach(ctx context.Context, index uint64) error {
	return s.Settle(ctx, "", Freshness{index: index})
}

// waitTail waits until the run's tail has reached offset. If this node has everything and the tail is still
// lower, the offset does not exist.
func (s *State) waitTail(ctx context.Context, id event.RunID, offset event.Offset) error {
	return s.Prove(ctx, func() error {
		run, err := s.Runs.RunHead(ctx, id)
		if err == nil && run.Tail < offset {
			return &event.OffsetOutOfRange{Offset: offset, Tail: run.Tail}
		}
		return err
	})
}

// Prove calls read. If read does not find a run or an offset, the cause may be that this node is behind. Prove then waits
// until this node has everything that was committed, and calls read again. So a "not found" from Prove is certain.
func (s *State) Prove(ctx context.Context, read func() error) error {
	err := read()
	if !errors.Is(err, event.ErrRunNotFound) && !errors.Is(err, event.ErrOffsetOutOfRange) {
		return err
	}
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	if err := s.Log.ReadIndex(ctx); err != nil {
		return unavailableIfTimedOut(ctx, err)
	}
	return read()
}

// FindThread returns the thread of a run. If the run does not exist or accept rejects its thread, the error is
// event.ErrRunNotFound. Both cases take the same steps, so a caller cannot tell them apart.
func (s *State) FindThread(ctx context.Context, id event.RunID, accept func(event.ThreadID) bool) (thread event.ThreadID, err error) {
	err = s.Prove(ctx, func() error {
		run, err := s.Runs.RunHead(ctx, id)
		if errors.Is(err, event.ErrRunDeleted) || err == nil && !accept(run.ThreadID) {
			return event.ErrRunNotFound
		}
		thread = run.ThreadID
		return err
	})
	return thread, err
}

// Within calls do with the time limit of a read.
func (s *State) Within(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	if err := do(ctx); err != nil {
		return unavailableIfTimedOut(ctx, err)
	}
	return nil
}

// bounded returns a context with the time limit of a read. Its cause lets [unavailableIfTimedOut] recognise this limit.
func (s *State) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, s.Wait, response.ErrUnavailable)
}

// unavailableIfTimedOut marks err as response.ErrUnavailable if the time limit of [State.bounded] has ended ctx: this node could
// not catch up in time. Other errors, such as that of a client that has gone, stay as they are.
func unavailableIfTimedOut(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), response.ErrUnavailable) {
		return fmt.Errorf("%w: %w", response.ErrUnavailable, err)
	}
	return err
}

// Written returns the run for the response to a write. The result of Apply lacks the fields that come from the terminal
// event, such as the agent's result. So for an ended run, Written waits for the write and reads the whole run.
//
// If that fails, it falls back to the run from the result, because the write has succeeded. It returns only the errors of
// the archive and of the memory budget.
func (s *State) Written(ctx context.Context, res command.Result) (*event.Run, error) {
	run := res.Run
	if run == nil || !run.Ended || s.Reach(ctx, res.Index) != nil {
		return run, nil
	}
	switch full, err := s.Runs.Run(ctx, run.RunID); {
	case err == nil:
		return &full, nil
	case response.IsArchive(err), errors.Is(err, response.ErrOverloaded):
		return nil, err
	}
	return run, nil
}
