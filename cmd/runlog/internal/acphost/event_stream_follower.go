package acphost

import (
	"bytes"
	"context"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// An ACP client gets all its messages from the log. A session is a thread, and this file follows it for one client's event stream.
// For example, the text of a reply becomes session/update notifications, and the end of the run becomes the response to the
// client's session/prompt request.

// follower reads one session for one event stream.
type follower struct {
	h          *Host
	connection string // the id of the client's connection, by which its own prompts are recognised
	session    event.ThreadID
	deliveries chan<- delivery // to the event stream: each message, with the client's position in the thread after it
	ctx        context.Context
	stop       context.CancelFunc
}

// follow sends the session's messages from a position until f.ctx ends. If r is not nil, it first sends that replay: what a
// client gets again when it loads or resumes the session.
func (f *follower) follow(from event.ThreadCursor, r *replay) {
	if r != nil {
		from = f.sendReplay(from, r)
	}
	prompt, ok := f.findPrompt(from)
	if !ok {
		return
	}
	reader := translation.NewReader(string(f.session), f.connection, prompt)
	f.read(from, func(record event.ThreadRecord) bool {
		message := reader.Message(record.Raw)
		if message == nil {
			return true
		}
		// A client that has the response to a stopped prompt must find none of its interrupts pending. So close them first.
		if bytes.Contains(message, []byte(`"stopReason":"cancelled"`)) {
			f.h.afterStop(f.ctx, f.h.sessions.getOrCreate(f.session))
		}
		return f.send(delivery{at: record.Cursor, message: message})
	})
}

// findPrompt returns the session/prompt request that the run at this position executes, or nil. The response needs its id. Only the
// run's first event has that, and a stream that begins inside the run does not see this event. ok is false if the stream must end.
func (f *follower) findPrompt(at event.ThreadCursor) (prompt *translation.Request, ok bool) {
	for {
		prompt, err := promptRequestAt(f.ctx, f.h.cfg.Client, f.session, at)
		// If retention has purged the run, the stream continues without the prompt.
		if err == nil || errors.As(err, new(*event.ThreadPurged)) {
			return prompt, true
		}
		if isSessionGone(err) || sleep.For(f.ctx, retryPause) != nil {
			return nil, false
		}
	}
}

// promptRequestAt is one try of findPrompt. At the start of a run it returns nil, because the stream will see the first event.
func promptRequestAt(ctx context.Context, c *client.Client, session event.ThreadID, at event.ThreadCursor) (*translation.Request, error) {
	if at.Offset == 0 {
		return nil, nil
	}
	// The loop reads only the run's first event, which has its input.
	for record, err := range c.ThreadTail(ctx, session, event.ThreadCursor{Ordinal: at.Ordinal}) {
		if err != nil {
			return nil, err
		}
		in, err := translation.InputOf(record.Raw)
		prompt := in.ForwardedProps.ACP // set if an ACP client has sent the prompt
		if err != nil || prompt != nil || len(in.Resume) == 0 {
			return prompt, nil
		}
		// The run resumes an interrupt, so it continues the prompt of the interrupted run.
		if interrupted, ok := interruptedRun(in.Resume[0].InterruptID); ok {
			return promptRequestOf(ctx, c, interrupted)
		}
		return nil, nil
	}
	return nil, context.Cause(ctx)
}

// read follows the thread from a position, until do returns false or the session is gone.
func (f *follower) read(from event.ThreadCursor, do func(event.ThreadRecord) bool) {
	for {
		for record, err := range f.h.cfg.Client.ThreadTail(f.ctx, f.session, from) {
			if purged, ok := errors.AsType[*event.ThreadPurged](err); ok {
				from = purged.Next
			} else if isSessionGone(err) {
				f.h.log.Warn("a session's stream ends", "session", f.session, "error", err)
				return
			}
			if err != nil {
				break
			}
			from = record.Cursor
			if !do(record) {
				return
			}
		}
		if sleep.For(f.ctx, retryPause) != nil {
			return
		}
	}
}

// isSessionGone reports whether a session has been deleted. A position that the thread does not have counts as that, too.
func isSessionGone(err error) bool {
	return errors.Is(err, event.ErrOffsetOutOfRange) || errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted)
}

// send passes a delivery to the event stream. It returns false if the stream has ended.
func (f *follower) send(d delivery) bool {
	d.from = f
	select {
	case f.deliveries <- d:
		return true
	case <-f.ctx.Done():
		return false
	}
}
