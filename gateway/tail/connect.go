package tail

import (
	"context"
	"errors"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/internal/sse"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
)

// An AG-UI client can join a run in the middle. Say the run has the events 0 to 99. The client gets none of them. It gets a
// snapshot of the messages and the state at offset 100, and then the events from 100 on. This file builds that snapshot. It also
// sets up the tail's converter, which makes the later events fit the snapshot (connect_later_events.go).

// snapshotOptions says which snapshot the reader of a tail gets.
type snapshotOptions struct {
	when  snapshotTime
	scope event.Scope // whose messages it has: those of the run, of its branch or of its thread
	known []string    // the ids of the messages that the client has already
}

type snapshotTime int

const (
	noSnapshot              snapshotTime = iota
	snapshotNow                          // ?join=snapshot
	snapshotAfterFirstEvent              // [API.Connect]
	snapshotSentEarlier                  // the client has its snapshot from an earlier request, and reconnects
)

// Connect responds with server-sent events for an AG-UI client that connects to an open run: a snapshot of the run's
// thread, and then the run's next events. known has the ids of the client's messages, in the client's order. mark is the
// placeholder that the client wants instead of each attachment, or empty.
func (api *API) Connect(c *gin.Context, run event.RunID, known []string, mark attachment.Mark) error {
	t := &tail{
		Writer: api.Live.Writer(c), SSE: true, api: api, sel: selection{run: run},
		frame: frameSSE, snapshot: snapshotOptions{when: snapshotAfterFirstEvent, scope: event.ScopeThread, known: known},
	}
	t.Filter = mark.Filter()
	return t.serve()
}

// errDrained ends a wait for the first event, because the node is about to stop.
var errDrained = errors.New("draining")

// awaitFirstEvent waits until the run has an event. Before that, a snapshot cannot tell the client that the run has begun. And
// without a snapshot, the client would lack the earlier messages of the thread.
func (t *tail) awaitFirstEvent(ctx context.Context) error {
	begun := false
	// Follow calls the function again after each change. It can also return without an event, as when the node drains.
	err := t.Follow(ctx, func() (flow.Next, error) {
		run, err := t.api.Reader.RunHead(ctx, t.sel.run)
		begun = err == nil && run.Tail > 0
		if begun || err != nil {
			return flow.End, err
		}
		return flow.Wait, t.Open()
	})
	if err == nil && !begun {
		return errDrained
	}
	return err
}

// sendSnapshot opens the response, and writes the snapshot.
func (t *tail) sendSnapshot(ctx context.Context) error {
	var frames []byte
	// BuildResponse counts the frames in the node's memory budget, until free is called.
	free, err := t.api.Folds.BuildResponse(ctx, func(ctx context.Context) (_ []byte, err error) {
		frames, err = t.prelude(ctx)
		return frames, err
	})
	if err != nil {
		return err
	}
	defer free()
	if err := t.Open(); err != nil || len(frames) == 0 {
		return err
	}
	return t.Send(frames)
}

// prelude moves the cursor to the end of the run, and returns the snapshot at that offset as server-sent events. These have no
// ids, so a client that reconnects before the next event gets a new snapshot.
func (t *tail) prelude(ctx context.Context) ([]byte, error) {
	run, err := t.api.Reader.RunHead(ctx, t.sel.run)
	if err != nil {
		return nil, err
	}
	t.sel.from = run.Tail
	if run.TerminalOffset != nil { // the run has ended, and the client still needs its terminal event
		t.sel.from = *run.TerminalOffset
	}
	events, err := t.joinAt(ctx, t.sel.from)
	var frames []byte
	for _, raw := range events {
		frames = sse.AppendJSON(frames, raw)
	}
	return frames, err
}

// restoreConverter sets up the converter for a client that reconnects. It builds the snapshot at the cursor, but does not send it.
func (t *tail) restoreConverter(ctx context.Context) error {
	free, err := t.api.Folds.BuildResponse(ctx, func(ctx context.Context) ([]byte, error) {
		_, err := t.joinAt(ctx, t.sel.from)
		return nil, err
	})
	if err == nil {
		free()
	}
	return err
}

// joinAt sets up t.converter for a client that joins at an offset, and returns the events of its snapshot.
func (t *tail) joinAt(ctx context.Context, at event.Offset) (events [][]byte, err error) {
	scope := t.snapshot.scope
	run, err := t.api.Reader.RunHead(ctx, t.sel.run)
	if err != nil {
		return nil, err
	}
	transcript, _, err := t.api.Reader.Fold(ctx, run.RunID, projection.KindTranscript, &at, scope)
	if err != nil {
		return nil, err
	}
	state, _, err := t.api.Reader.Fold(ctx, run.RunID, projection.KindState, &at, scope)
	if err != nil {
		return nil, err
	}
	var snapshot [][]byte
	if at > 0 { // before a run's first event there is no state to send
		snapshot = connect.CatchUp(run.RunID, run.ThreadID, transcript, state, t.snapshot.known)
	}
	t.converter = connect.Join(run.RunID, run.ThreadID, transcript)
	// The converter must see all that the client gets, so the snapshot passes through it, too. Tell returns the events to send.
	for _, e := range snapshot {
		events = append(events, t.converter.Tell(e)...)
	}
	return events, nil
}
