package host

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/sleep"
)

// This file reads a session's thread from the log, and translates its events into the ACP messages for one client.

// replay is what a client gets again when it loads or resumes a session.
type replay struct {
	until            event.ThreadCursor // the end of the thread at that moment
	withConversation bool               // the client gets the conversation, and not only the interrupt
	interrupt        json.RawMessage    // the open interrupt, or nil
	sent             chan struct{}      // closed when the stream has sent everything
}

// follower reads one session for one stream. It passes each message, with the client's position after it, to deliveries.
type follower struct {
	h          *Host
	connection string // the id of the client's connection, by which its own prompts are recognised
	session    event.ThreadID
	deliveries chan<- delivery
	ctx        context.Context
	stop       context.CancelFunc
}

// follow sends the session's messages from a position until f.ctx ends. r can be nil.
func (f *follower) follow(from event.ThreadCursor, r *replay) {
	if r != nil {
		from = f.sendReplay(from, r)
	}
	request, ok := f.findPrompt(from)
	if !ok {
		return
	}
	reader := translation.NewReader(string(f.session), f.connection, request)
	f.read(from, func(record event.ThreadRecord) bool {
		message := reader.Message(record.Raw)
		// The message is the response to a stopped prompt. Close the prompt's pending interrupts before it is sent, so that a
		// client that has this response finds none.
		if message != nil && bytes.Contains(message, []byte(`"stopReason":"cancelled"`)) {
			f.h.afterStop(f.ctx, f.h.sessions.getOrCreate(f.session))
		}
		return message == nil || f.send(delivery{at: record.Cursor, message: message})
	})
}

// findPrompt returns the client's session/prompt request that the run at this position executes. The end of the run becomes the
// response to that request. The run's first event names the request, but a stream that begins inside the run does not see that
// event. ok is false if the stream must end.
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

// sendReplay sends a replay to a client that is at position, and returns its new position.
func (f *follower) sendReplay(position event.ThreadCursor, r *replay) event.ThreadCursor {
	reader := translation.NewReader(string(f.session), f.connection, nil)
	// Question converts the interrupt back to the agent's permission request.
	interrupt := reader.Question(r.interrupt)
	if r.withConversation {
		position = f.sendConversation(reader, position, r.until)
	}
	// If the client is still before the end of the replay, the live stream reaches the interrupt later. Do not send it twice.
	if isBefore(position, r.until) {
		interrupt = nil
	}
	// A delivery without a message writes nothing, but still has r.sent closed.
	f.send(delivery{at: position, message: interrupt, sent: r.sent})
	return position
}

// sendConversation sends the thread from its start up to end, and returns the client's new position.
func (f *follower) sendConversation(reader *translation.Reader, position, end event.ThreadCursor) event.ThreadCursor {
	f.read(event.ThreadCursor{}, func(record event.ThreadRecord) bool {
		if isBefore(end, record.Cursor) {
			return false
		}
		messages := reader.Replay(record.Raw)
		isNewToClient := isBefore(position, record.Cursor)
		if isNewToClient {
			position = record.Cursor
		}
		// A replay leaves out responses, but the client may still wait for the response to its own prompt.
		if isNewToClient && messages == nil {
			if message := reader.Message(record.Raw); isResponse(message) {
				messages = append(messages, message)
			}
		}
		for _, message := range messages {
			f.send(delivery{at: position, message: message})
		}
		return isBefore(record.Cursor, end)
	})
	return position
}

func isResponse(message json.RawMessage) bool {
	return message != nil && fieldsOf(message)["method"] == nil
}

func isBefore(a, b event.ThreadCursor) bool {
	return cmp.Or(cmp.Compare(a.Ordinal, b.Ordinal), cmp.Compare(a.Offset, b.Offset)) < 0
}

func (f *follower) send(d delivery) bool {
	d.from = f
	select {
	case f.deliveries <- d:
		return true
	case <-f.ctx.Done():
		return false
	}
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

// promptRequestAt returns the prompt that is being executed at a position inside a run. At the start of a run it
// returns nil.
func promptRequestAt(ctx context.Context, c *client.Client, session event.ThreadID, at event.ThreadCursor) (*translation.Request, error) {
	if at.Offset == 0 {
		return nil, nil
	}
	// Only the first event of the run is read: its RUN_STARTED has the input. If an ACP client has sent the prompt, the input
	// names it (ForwardedProps.ACP). A run that was created in another way has a prompt only if it resumes an interrupt: that
	// of the interrupted run.
	for record, err := range c.ThreadTail(ctx, session, event.ThreadCursor{Ordinal: at.Ordinal}) {
		if err != nil {
			return nil, err
		}
		in, err := translation.InputOf(record.Raw)
		if err != nil || in.ForwardedProps.ACP != nil || len(in.Resume) == 0 {
			return in.ForwardedProps.ACP, nil
		}
		if interrupted, ok := interruptedRun(in.Resume[0].InterruptID); ok {
			return promptRequestOf(ctx, c, interrupted)
		}
		return nil, nil
	}
	return nil, context.Cause(ctx)
}
