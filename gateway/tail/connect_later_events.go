package tail

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/internal/sse"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
)

// This file sends the events that follow a snapshot. AG-UI's client stops at the first event that breaks its rules, such as the end
// of a step that began before the snapshot. So the tail's converter turns each record into the events that the client accepts:
// usually the same one, but also none or several.

// sendJoined writes records for a client that has joined with a snapshot.
func (t *tail) sendJoined(ctx context.Context, records []event.Record) error {
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	for _, r := range records {
		var err error
		switch {
		// The event removes a message or a call. AG-UI can express that only with a new list of all messages, so the
		// transcript includes this event.
		case connect.Withdraws(r.Raw):
			err = t.sendWithTranscript(ctx, buf, r, r.Offset+1, t.converter.Withdrawal)
		// The agent has sent a MESSAGES_SNAPSHOT. Its conversion needs the transcript before this event.
		case connect.IsSnapshot(r.Raw):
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

// sendWithTranscript writes buf, and then the events into which convert turns a record. convert gets the transcript before the
// offset upTo. It is computed again, because it would take much memory to keep one for each client.
func (t *tail) sendWithTranscript(ctx context.Context, buf *[]byte, r event.Record, upTo event.Offset, convert func([]byte, projection.Fold) [][]byte) error {
	var events [][]byte
	free, err := t.api.Folds.BuildResponse(ctx, func(ctx context.Context) ([]byte, error) {
		transcript, _, err := t.api.Reader.Fold(ctx, t.sel.run, projection.KindTranscript, &upTo, t.snapshot.scope)
		if err != nil {
			return nil, err
		}
		events = convert(r.Raw, transcript)
		// BuildResponse reserves the size of the returned bytes until free is called. The largest event stands for all.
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
