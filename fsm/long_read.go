package fsm

import (
	"cmp"
	"context"
	"io"
	"sync"

	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A restore waits until nobody reads the old store, and Apply waits for the restore. So a read of the whole state ends as soon as
// its store is about to close, and never holds the store while it waits for its receiver.

// errReplaced ends a long read whose store is closed by a restore or with the machine.
var errReplaced error = replacedError{}

type replacedError struct{}

func (replacedError) Error() string {
	return "the node has closed its state, to restore a snapshot from the leader or to stop"
}

// Problem returns the code and the fields for the HTTP API. A retry can succeed.
func (replacedError) Problem() (code string, fields any) { return "unavailable", nil }

// readLong holds the store while it calls read. read must return when its context ends.
func readLong(ctx context.Context, s *state.State, read func(context.Context, *stored.Store) error) error {
	st, err := s.HoldStore()
	if err != nil {
		return err
	}
	defer st.ReleaseLong()
	reading, stop := state.UntilClosing(ctx, st)
	defer stop()
	if err = s.StopIfDamaged(read(reading, st)); err == nil {
		return nil
	}
	// The error can be a mere consequence, such as a closed pipe or an abandoned request to the archive. Report its cause.
	select {
	case <-st.Closing():
		return errReplaced
	default:
		return cmp.Or(ctx.Err(), err)
	}
}

// streamState is readLong for a read that writes to w. The store has all entries that were applied before the call.
//
// A write to w can block for any time, and nothing here can interrupt it. So read runs in another goroutine, and writes to a pipe.
func (m *Machine) streamState(ctx context.Context, w io.Writer, read func(context.Context, *stored.Store, io.Writer) error) error {
	if err := m.Flush(ctx); err != nil {
		return err
	}
	content, pipe := io.Pipe()
	var readErr error
	var reader sync.WaitGroup
	reader.Go(func() {
		defer pipe.Close()
		readErr = readLong(ctx, m.state, func(ctx context.Context, st *stored.Store) error {
			context.AfterFunc(ctx, func() { pipe.Close() })
			return read(ctx, st, pipe)
		})
	})
	defer content.Close() // releases the store if w panics
	_, writeErr := io.Copy(w, content)
	content.CloseWithError(writeErr)
	reader.Wait()
	return cmp.Or(readErr, writeErr)
}
