package connect

import (
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// CatchUp returns the events that bring a connecting AG-UI client up to date. Like [Prelude], it sends RUN_STARTED, snapshots of
// the state and the messages, and the start events of all that is still open. But this client may already have messages from an
// earlier connection. clientIDs are their ids, in the client's order.
//
// The client merges a MESSAGES_SNAPSHOT into its messages and keeps its own order. So if the transcript has got a tool result
// between two messages that the client has, the client would show it last. To avoid this, a snapshot with only the first message
// is sent before the real one. It makes the client drop the other messages.
func CatchUp(run event.RunID, thread event.ThreadID, transcript, state projection.Fold, clientIDs []string) [][]byte {
	t := projection.ViewOf(transcript)
	var clearing []byte
	if differsInOrder(t, clientIDs) {
		clearing = clearingSnapshot(t, hasActivity(t))
	}
	return prelude(run, thread, t, state, clearing)
}

// clearingSnapshot returns a snapshot after which the client has only one message, with the id of the conversation's first one.
func clearingSnapshot(t projection.TranscriptView, clientHasActivity bool) []byte {
	// The message is only a placeholder, which the real snapshot replaces. It is a reasoning message, because the client keeps
	// all its reasoning if a snapshot has none.
	m := &chat.Message{ID: firstID(t), Role: chat.RoleReasoning, Kind: chat.ContentText}
	b := append(m.AppendJSON([]byte(`{"type":"MESSAGES_SNAPSHOT","messages":[`)), ']')
	// An activity is an AG-UI message that is only for display, such as a plan. The client keeps its activities if a snapshot
	// has none. This metadata says that the snapshot is complete for all types of activities, so the client drops them.
	if clientHasActivity {
		b = append(b, `,"metadata":{"@ag-ui/client":{"authoritativeActivityTypes":null}}`...)
	}
	return append(b, '}')
}

// firstID returns the id of the first message that a client keeps. Clients ignore a message whose role they do not know.
func firstID(t projection.TranscriptView) string {
	for m := range t.Messages() {
		if m.Role != chat.RoleOther {
			return m.ID
		}
	}
	return ""
}

// differsInOrder reports whether a client with these ids would show the transcript in another order. The client keeps its order, and
// appends what is new. So those of its messages that the transcript still has must be the transcript's first ones. For example, a
// client with A, C would turn the transcript A, B, C into A, C, B. Clients do not send the ids of their activities.
func differsInOrder(t projection.TranscriptView, clientIDs []string) bool {
	for m := range t.Messages() {
		if m.Role == chat.RoleActivity {
			continue
		}
		next := slices.IndexFunc(clientIDs, t.HasMessage) // the snapshot removes those before it
		if next < 0 {
			return false
		}
		if jsonbytes.KeyOf(m.ID) != clientIDs[next] {
			break
		}
		clientIDs = clientIDs[next+1:]
	}
	// Without a first id there can be no clearing snapshot, so the difference does not count.
	return slices.ContainsFunc(clientIDs, t.HasMessage) && firstID(t) != ""
}

func hasActivity(t projection.TranscriptView) bool {
	for m := range t.Messages() {
		if m.Role == chat.RoleActivity {
			return true
		}
	}
	return false
}

// End returns the event that ends a connection to a thread without an open run. terminal is the last run's
// terminal event. pending are the thread's open interrupts, in the form of AG-UI.
//
// The client reads open interrupts only from the last RUN_FINISHED. So pending interrupts are sent in a RUN_FINISHED, even if a
// later run has failed, and resumed interrupts are not sent again. Without pending interrupts, the connection ends with the
// same result as the last run.
func End(run event.RunID, thread event.ThreadID, terminal []byte, pending []json.RawMessage) []byte {
	_, outcome, _, _ := projection.Terminal(terminal)
	isInterrupted := string(jsonbytes.KeyBytes(scan.Field(outcome, "type"))) == "interrupt"
	if len(pending) == 0 && !isInterrupted {
		return terminal
	}
	b := jsonbytes.AppendField([]byte(`{"type":"RUN_FINISHED"`), "threadId", jsonbytes.Quote(string(thread)))
	b = jsonbytes.AppendField(b, "runId", jsonbytes.Quote(string(run)))
	if len(pending) == 0 {
		return append(b, '}')
	}
	b = append(b, `,"outcome":{"type":"interrupt","interrupts":[`...)
	for i, p := range pending {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, p...)
	}
	return append(b, "]}}"...)
}

// Empty returns all events for a client that connects to a thread without runs. They include no
// MESSAGES_SNAPSHOT, because this would remove what the client shows before the first run.
func Empty(run event.RunID, thread event.ThreadID) [][]byte {
	// ids is the beginning of a JSON object with both ids. ids[1:] leaves out its "{".
	ids := jsonbytes.AppendField(jsonbytes.AppendField([]byte{'{'}, "threadId", jsonbytes.Quote(string(thread))), "runId", jsonbytes.Quote(string(run)))
	return [][]byte{
		append(append([]byte(`{"type":"RUN_STARTED",`), ids[1:]...), '}'),
		append(append([]byte(`{"type":"RUN_FINISHED",`), ids[1:]...), '}'),
	}
}
