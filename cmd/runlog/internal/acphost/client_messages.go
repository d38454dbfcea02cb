package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// This file handles the JSON-RPC messages of ACP clients. [endpoint.handle] routes each one by its method.
//
// A session of ACP is a thread in the log, and clients know it by the thread's id. The agent has its own, "native" id for it. The
// session's [record] is stored in the log, and has what any host needs to open the session again, such as its parameters and
// settings. A client gets the updates of its sessions through its event stream, a long HTTP response.

// message is a message from a client, with the parameters that the host reads.
type message struct {
	jsonrpc.Message
	connection string
	agent      string // the agent that the client asks for
	session    event.ThreadID
}

const (
	// methodPrompt is the request whose response comes later, through the client's event stream.
	methodPrompt = "session/prompt"
	// replayWait is how long the response to session/load waits for the replay in the stream.
	replayWait = 10 * time.Second
)

// handle carries out a client's message, and returns the response if it is a request.
func (h *endpoint) handle(ctx context.Context, m message) (json.RawMessage, error) {
	switch m.Method {
	case "":
		if !m.IsResponse() {
			return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidRequest, Message: "the message has neither a method nor an id"}
		}
		return nil, h.handlePermissionResponse(ctx, m)
	case "initialize":
		return h.initialize(ctx, m)
	case "authenticate", "logout":
		return h.login(ctx, m)
	case "session/new":
		return h.newSession(ctx, m)
	case jsonrpc.MethodCancel:
		return nil, h.cancelRequest(ctx, m.connection, jsonrpc.CancelledID(m.Params))
	case "session/list", "session/fork", "session/delete", "session/archive", "session/unarchive":
		// In the agent, these would work on its own sessions, and not on the threads that clients know.
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeNoMethod, Message: "the host does not offer " + m.Method}
	}
	// The remaining methods are about a session, or the host does not know them and passes them to the agent.
	if m.session == "" && !strings.HasPrefix(m.Method, "session/") {
		return h.forward(ctx, m)
	}
	if !h.sessions.ours(m.session) {
		return nil, errNoSession
	}
	s := h.sessions.getOrCreate(m.session)
	if m.Method == "session/load" || m.Method == "session/resume" {
		return h.joinSession(ctx, s, m)
	}
	// A client that uses a session gets its events, even if it has joined the session on an earlier host.
	h.connections.join(m.connection, s.id, event.ThreadCursor{})
	switch m.Method {
	case methodPrompt:
		return nil, h.handlePrompt(ctx, s, m)
	case "session/cancel":
		return nil, h.cancel(ctx, s)
	case "session/close":
		return json.RawMessage("{}"), h.closeSession(ctx, s)
	}
	return h.forwardInSession(ctx, s, m)
}

func (h *endpoint) initialize(ctx context.Context, m message) (json.RawMessage, error) {
	if m.agent != "" && m.agent != h.cfg.Agent {
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: fmt.Sprintf("this host runs the agent %q, not %q", h.cfg.Agent, m.agent)}
	}
	agentProcess, err := h.agent.ensureRunning(ctx)
	if err != nil {
		return nil, err
	}
	return agentProcess.capabilities.Offered, nil
}

// newSession creates a session of the agent, and its thread.
func (h *endpoint) newSession(ctx context.Context, m message) (json.RawMessage, error) {
	if h.stopping.Load() {
		return nil, errStopped
	}
	agentProcess, err := h.agent.ensureRunning(ctx)
	if err != nil {
		return nil, err
	}
	s := h.sessions.getOrCreate(h.sessions.newID())
	// The agent can send updates about the session before its thread and its record exist. The reservation keeps these updates from
	// being written as a run. The lock on the record delays the storing of changed settings in the same way.
	defer h.reserveSession(s)()
	params := encode(fieldsOf(m.Params))
	s.stored.mu.Lock()
	defer s.stored.mu.Unlock()
	// Create the session in the agent, and then its thread with the first version of its record.
	response, err := h.restorer.openNative(ctx, agentProcess, s, params)
	if err != nil {
		return nil, err
	}
	first := record{Agent: h.cfg.Agent, Host: h.cfg.Name, Native: s.nativeID(), Params: params, Login: h.agent.currentLogin()}
	if err := h.records.create(ctx, s, first); err != nil {
		return nil, err
	}
	s.setOpen(params) // records that the agent has the session open, with these parameters
	h.connections.join(m.connection, s.id, event.ThreadCursor{})
	return encode(withSession(response, string(s.id))), nil
}

// joinSession adds a client to a session. After a load, the stream repeats the conversation. After a resume, it sends
// only new events. In both cases it repeats an open interrupt.
func (h *endpoint) joinSession(ctx context.Context, s *session, m message) (json.RawMessage, error) {
	if _, err := h.records.change(ctx, s, func(r *record) { r.Params = withChanges(r.Params, m.Params) }); err != nil {
		return nil, err
	}
	// errModeLost says that the restarted agent has rejected the session's stored mode. The load still succeeds, and its response
	// shows the client which mode the agent has now.
	if _, err := h.ensureLoaded(ctx, s); err != nil && !errors.Is(err, errModeLost) {
		return nil, err
	}
	now, err := readThreadState(ctx, h.cfg.Client, s.id)
	if err != nil {
		return nil, err
	}
	r := &replay{until: now.Cursor, withConversation: m.Method == "session/load", sent: make(chan struct{})}
	if interrupt, open := now.openInterrupt(s); open {
		r.interrupt = interrupt.Interrupt
	}
	// The replay goes through the client's event stream. In ACP, the response to a load comes after the replay. So wait for the
	// stream, if the client has one.
	if streaming := h.connections.rejoin(m.connection, s.id, r); streaming {
		select {
		case <-r.sent:
		case <-time.After(replayWait):
		case <-ctx.Done():
		}
	}
	return s.loadResponse(), nil
}

// withChanges returns a session's parameters with those of a request that loads or resumes it.
func withChanges(params, given json.RawMessage) json.RawMessage {
	fields, changes := fieldsOf(params), fieldsOf(given)
	// A request with cwd describes the directories completely: in ACP, a missing additionalDirectories means that there are none.
	if changes["cwd"] != nil {
		delete(fields, "additionalDirectories")
	}
	for name, value := range changes {
		if name != "sessionId" && string(value) != "null" {
			fields[name] = value
		}
	}
	// If nothing has changed, return the original bytes. Other bytes would count as new parameters, and the agent would load the
	// session again.
	if changed := encode(fields); string(changed) != string(encode(fieldsOf(params))) {
		return changed
	}
	return params
}

// closeSession stops the session's turn, and lets the agent free its resources. The next request opens it again.
func (h *endpoint) closeSession(ctx context.Context, s *session) error {
	defer h.reserveSession(s)()
	if err := h.cancel(ctx, s); err != nil {
		return err
	}
	if err := s.turnLock.lock(ctx); err != nil {
		return err
	}
	defer s.turnLock.unlock()
	return closeNative(ctx, h.agent.running(), s)
}
