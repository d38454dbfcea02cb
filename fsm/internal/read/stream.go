package read

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// StreamReader returns the state and the messages of plain streams, which are the streams of the Durable Streams protocol that
// are neither runs nor the change feed. Each result shows this node's state at one moment, which can be behind the committed
// state. It can be called from any goroutine.
type StreamReader struct {
	state   *state.State
	watches *state.Watches
}

// NewStreamReader returns a reader of the plain streams in s.
func NewStreamReader(s *state.State, w *state.Watches) StreamReader { return StreamReader{s, w} }

// Stream returns the current state of the plain stream with that name. The error is event.ErrStreamNotFound if there is
// none or its time is over, and event.ErrStreamGone if it was deleted while forks read it.
func (rd *StreamReader) Stream(_ context.Context, name event.StreamName) (v command.Stream, err error) {
	err = rd.state.Lookup(func() error {
		s, err := readableStream(rd.state, name)
		if err == nil {
			v = s.View(rd.state.ClocksNow())
		}
		return err
	})
	return v, rd.state.StopIfDamaged(err)
}

// WatchStream returns a watch for the stream with that name, which does not have to exist yet. It wakes after an
// append, a close, a creation, a deletion and a restore.
func (rd *StreamReader) WatchStream(name event.StreamName) *state.Watch {
	return rd.watches.Watch(state.WatchedStream(name))
}

// Messages reads consecutive messages, beginning at offset from. It returns at most maxMessages, and stops when
// maxBytes are reached. But if there is a message, it returns at least one. At the tail the page is empty. After the
// tail the error is an *event.OffsetOutOfRange. The other errors are those of [StreamReader.Stream]. The messages are
// from one moment. Their bytes must not be changed.
func (rd *StreamReader) Messages(ctx context.Context, name event.StreamName, from event.Offset, maxMessages, maxBytes int) (command.StreamPage, error) {
	for tries := 0; ; tries++ {
		page, err := rd.messages(ctx, name, from, maxMessages, maxBytes)
		// If the stream was deleted during the read, the next try finds it deleted, or finds a new stream with its name.
		// The limit of tries is the same as for reads of threads.
		if !errors.Is(err, state.ErrDeletedMeanwhile) || tries == state.MaxThreadTries {
			return page, err
		}
	}
}

func (rd *StreamReader) messages(ctx context.Context, name event.StreamName, from event.Offset, maxMessages, maxBytes int) (command.StreamPage, error) {
	// s is a copy of the stream's state. parts reads its messages, also those that a fork has from its sources.
	s, parts, err := rd.state.ReadStream(func() (*stored.Stream, error) { return readableStream(rd.state, name) })
	if err != nil {
		return command.StreamPage{}, rd.state.StopIfDamaged(err)
	}
	defer parts.Close()
	if from > s.Tail {
		return command.StreamPage{}, &event.OffsetOutOfRange{Offset: from, Tail: s.Tail}
	}
	page := command.StreamPage{Tail: s.Tail, Closed: s.Closed, Generation: s.Generation()}
	err = parts.Each(ctx, from, func(r event.Record) bool {
		page.Messages = append(page.Messages, r)
		maxMessages--
		maxBytes -= len(r.Raw)
		return maxMessages > 0 && maxBytes > 0
	})
	return page, rd.state.StopIfDamaged(err)
}

// readableStream finds a stream, unless it is deleted or its time is over. The caller must hold the state's lock.
func readableStream(s *state.State, name event.StreamName) (*stored.Stream, error) {
	stream, err := s.FindStream(name)
	switch {
	case err != nil:
		return nil, err
	case stream.Gone:
		return nil, event.ErrStreamGone
	case stream.Overdue(s.ClocksNow()):
		return nil, event.ErrStreamNotFound
	}
	return stream, nil
}
