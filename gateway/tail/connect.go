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
)

// An AG-UI client can join a run in the middle. It gets a snapshot of the messages and the state, and then the new events.
// This file builds that snapshot, and converts the later events so that they fit it. The published AG-UI client stops at
// the first event that breaks its rules, such as the end of a step whose start it has not seen. t.converter, which is a
// projection.Joined, adds what is missing and drops what the client cannot accept.

// Connect responds with server-sent events for an AG-UI client that connects to an open run: a snapshot of the run's
// thread, and then the run's next events. known has the ids of the client's messages, in the client's order. mark is the
// placeholder that the client wants instead of each attachment, or empty.
func (api *API) Connect(c *gin.Context, run event.RunID, known []string, mark attachment.Mark) error {
	scope := event.ScopeThread
	t := &tail{
		Feed: flow.Feed{Writer: api.Live.Writer(c), SSE: true}, api: api, sel: selection{run: run},
		frame: frameSSE, joinScope: &scope, known: known, awaitsFirstEvent: true,
	}
	t.Filter = mark.Filter()
	return t.serve()
}

// errDrained ends a wait for the first event, because the node is about to stop.
var errDrained = errors.New("draining")

// awaitFirst waits for the first event of a run that a client connects to. The snapshot needs that event: before it,
// nothing can tell the client that the run has begun. Streaming from offset 0 without a snapshot would not do, because the
// client would lack the earlier messages of the thread.
func (t *tail) awaitFirst(ctx context.Context) error {
	if !t.awaitsFirstEvent {
		return nil
	}
	begun := false
	err := t.Follow(ctx, func() (flow.Next, error) {
		run, err := t.api.Reader.RunHead(ctx, t.sel.run)
		if begun = err == nil && run.Tail > 0; begun || err != nil {
			return flow.End, err
		}
		return flow.Wait, t.Open()
	})
	if err == nil && !begun {
		return errDrained
	}
	return err
}

// prelude builds the snapshot for a joining client, and sets the offset at which the tail goes on (t.sel.from) to that of the
// snapshot. The snapshot's events have no ids: a client that reconnects before the first event with an id gets a new snapshot.
// If the run has ended, the offset is that of its terminal event, because the client needs that event. If the run has no events,
// the offset is 0.
//
// Folds.Answer limits the memory for responses that are built from projections. The result counts against that limit until
// free is called.
func (t *tail) prelude(ctx context.Context) (frames []byte, free func(), err error) {
	free, err = t.api.Folds.Answer(ctx, func(ctx context.Context) ([]byte, error) {
		frames, err = t.buildPrelude(ctx)
		return frames, err
	})
	return frames, free, err
}

func (t *tail) buildPrelude(ctx context.Context) ([]byte, error) {
	run, err := t.api.Reader.RunHead(ctx, t.sel.run)
	if err != nil {
		return nil, err
	}
	at := run.Tail
	if run.TerminalOffset != nil {
		at = *run.TerminalOffset
	}
	t.sel.from = at
	// t.joinScope is the scope that the client wants the snapshot of, such as the whole thread.
	events, err := t.stateEvents(ctx, at, *t.joinScope)
	var frames []byte
	for _, raw := range events {
		frames = sse.AppendJSON(frames, raw)
	}
	return frames, err
}

// rejoin is for a client that got a snapshot of the scope t.rejoinScope earlier, and reconnects after an event. It builds the
// snapshot at the client's position only to set up t.converter, and sends nothing.
func (t *tail) rejoin(ctx context.Context) error {
	free, err := t.api.Folds.Answer(ctx, func(ctx context.Context) ([]byte, error) {
		_, err := t.stateEvents(ctx, t.sel.from, *t.rejoinScope)
		return nil, err
	})
	if err == nil {
		free()
	}
	return err
}

// stateEvents returns the events of a snapshot, which tell a client the messages and the state at an offset. It also sets
// t.converter and t.scope, with which the later events are converted.
func (t *tail) stateEvents(ctx context.Context, at event.Offset, scope event.Scope) (events [][]byte, err error) {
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
	var connect [][]byte
	if at > 0 { // before a run's first event there is no state to send
		connect = projection.Connect(run.RunID, run.ThreadID, transcript, state, t.known)
	}
	t.converter, t.scope = projection.Join(run.RunID, run.ThreadID, transcript), scope
	// The snapshot's own events pass through the converter, too. Tell converts an event that already has the snapshot's ids.
	for _, e := range connect {
		events = append(events, t.converter.Tell(e)...)
	}
	return events, nil
}

// sendJoined writes records for a client that joined.
func (t *tail) sendJoined(ctx context.Context, records []event.Record) error {
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	for _, r := range records {
		var err error
		switch {
		// The event removes a message or a call. AG-UI can express that only with a new list of all messages, so the
		// transcript includes this event.
		case projection.Withdraws(r.Raw):
			err = t.sendWithTranscript(ctx, buf, r, r.Offset+1, t.converter.Withdrawal)
		// The agent has sent a MESSAGES_SNAPSHOT. Its conversion needs the transcript before this event.
		case projection.IsSnapshot(r.Raw):
			err = t.sendWithTranscript(ctx, buf, r, r.Offset, t.converter.Snapshot)
		default:
			err = t.addJoined(buf, r, t.converter.Event(r.Raw))
		}
		if err != nil {
			return err
		}
	}
	return t.flush(buf)
}

// addJoined adds the events that stand for a record to buf, or writes them if they are large. Only the last one has the
// record's id. So a client that reconnects in between gets all of them again.
func (t *tail) addJoined(buf *[]byte, r event.Record, events [][]byte) error {
	for i, raw := range events {
		r.Raw = raw
		switch {
		case i < len(events)-1:
			*buf = sse.AppendJSON(*buf, raw)
		case !flow.IsLarge(1, raw): // 1 is the number of events
			*buf = t.frame.append(*buf, &r)
		default:
			if err := t.flush(buf); err != nil {
				return err
			}
			return t.sendLarge(nil, r)
		}
	}
	return nil
}

// sendWithTranscript writes buf, and then the events into which convert turns a record. convert gets the transcript up to an
// offset. It is computed again, because it would take much memory to keep one for each client.
func (t *tail) sendWithTranscript(ctx context.Context, buf *[]byte, r event.Record, upTo event.Offset, convert func([]byte, projection.Fold) [][]byte) error {
	var events [][]byte
	free, err := t.api.Folds.Answer(ctx, func(ctx context.Context) ([]byte, error) {
		transcript, _, err := t.api.Reader.Fold(ctx, t.sel.run, projection.KindTranscript, &upTo, t.scope)
		if err != nil {
			return nil, err
		}
		events = convert(r.Raw, transcript)
		// The returned bytes only say how much memory stays reserved during the write. The largest event stands for all.
		var largest []byte
		for _, raw := range events {
			if len(raw) > len(largest) {
				largest = raw
			}
		}
		return largest, nil
	})
	if err != nil {
		return err
	}
	defer free()
	if err := t.addJoined(buf, r, events); err != nil {
		return err
	}
	return t.flush(buf)
}

// flush writes buf and empties it.
func (t *tail) flush(buf *[]byte) error {
	if len(*buf) == 0 {
		return nil
	}
	err := t.Send(*buf)
	*buf = (*buf)[:0]
	return err
}
