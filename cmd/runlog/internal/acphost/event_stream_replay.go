package acphost

import (
	"cmp"
	"encoding/json"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// An ACP client that loads a session gets its conversation again, and the permission request that still waits for a decision. A
// client that resumes a session gets only that request. This file sends such a replay, before the live messages.

// replay is what a client gets again when it loads or resumes a session.
type replay struct {
	until            event.ThreadCursor // the end of the thread at that moment
	withConversation bool               // the client gets the conversation, and not only the interrupt
	interrupt        json.RawMessage    // the open interrupt, or nil
	sent             chan struct{}      // closed when the stream has sent everything
}

// sendReplay sends a replay to a client that is at position, and returns its new position.
func (f *follower) sendReplay(position event.ThreadCursor, r *replay) event.ThreadCursor {
	reader := translation.NewReader(string(f.session), f.connection, nil)
	permissionRequest := reader.PermissionRequest(r.interrupt)
	if r.withConversation {
		position = f.sendConversation(reader, position, r.until)
	}
	// A client that is still before the end of the replay gets the request with the live messages. Do not send it twice.
	if isBefore(position, r.until) {
		permissionRequest = nil
	}
	// Without a message, the stream writes nothing, but still closes r.sent.
	f.send(delivery{at: position, message: permissionRequest, sent: r.sent})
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
