package host

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/internal/rawjson"
)

// message is a message from a client, with the parameters that the host reads.
type message struct {
	jsonrpc.Message
	connection string
	agent      string // the agent that the client asks for
	session    event.ThreadID
}

// methodPrompt is the request whose response comes through the stream.
const methodPrompt = "session/prompt"

// handle carries out a client's message, and returns the response if it is a request.
func (h *Host) handle(ctx context.Context, m message) (json.RawMessage, error) {
	if m.session != "" {
		if !h.sessions.ours(m.session) {
			return nil, errNoSession
		}
		if m.Method != "session/resume" {
			h.connections.join(m.connection, m.session, event.ThreadCursor{})
		}
	}
	switch {
	case m.IsResponse():
		return nil, h.answered(ctx, m)
	case m.Method == "initialize":
		return h.initialize(ctx, m)
	case m.Method == "session/new":
		return h.newSession(ctx, m)
	case m.Method == "session/load", m.Method == "session/resume":
		return h.joinSession(ctx, m)
	case m.Method == methodPrompt && m.IsRequest():
		return nil, h.prompted(ctx, m)
	case m.Method == "session/cancel":
		return nil, h.cancel(ctx, m.session)
	case m.Method == "":
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidRequest, Message: "the message has neither a method nor an id"}
	}
	return h.forward(ctx, m)
}

func (h *Host) initialize(ctx context.Context, m message) (json.RawMessage, error) {
	if m.agent != "" && m.agent != h.cfg.Agent {
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: fmt.Sprintf("this host runs the agent %q, not %q", h.cfg.Agent, m.agent)}
	}
	p, err := h.agent.up(ctx)
	if err != nil {
		return nil, err
	}
	return p.initialized, nil
}

// newSession creates a session of the agent, and its thread.
func (h *Host) newSession(ctx context.Context, m message) (json.RawMessage, error) {
	if h.stopping.Load() {
		return nil, errStopped
	}
	p, err := h.agent.up(ctx)
	if err != nil {
		return nil, err
	}
	s := h.sessions.get(h.sessions.newID())
	answer, err := h.reviver.openNative(ctx, p, s, m.Params)
	if err != nil {
		return nil, err
	}
	r := record{Agent: h.cfg.Agent, Host: h.cfg.Name, Native: s.nativeID(), Params: m.Params}
	if err := r.create(ctx, h.cfg.Client, s.id); err != nil {
		return nil, err
	}
	h.connections.join(m.connection, s.id, event.ThreadCursor{})
	return rawjson.Marshal(withSession(answer, string(s.id)))
}

// joinSession adds a client to a session. After a load, the stream sends the client everything. After a
// resume, it sends only new events.
func (h *Host) joinSession(ctx context.Context, m message) (json.RawMessage, error) {
	s, _, err := h.reviver.ready(ctx, m.session)
	if err != nil {
		return nil, err
	}
	if m.Method == "session/resume" {
		none := 0
		t, err := h.cfg.Client.Thread(ctx, m.session, client.ThreadQuery{Limit: 1, Messages: &none, Read: client.Read{Linearizable: true}})
		if err != nil {
			return nil, err
		}
		h.connections.join(m.connection, m.session, t.Cursor)
	}
	return s.offers(), nil
}
