package acphost

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/internal/jsonrpc"
)

// The agent has its own copy of each session, under its own id: the native session. This file creates and closes it.

// openNative creates a session in the agent, and returns the agent's response.
func (r *sessionRestorer) openNative(ctx context.Context, p *process, s *session, params json.RawMessage) (json.RawMessage, error) {
	// The agent can send updates before it names the new session's id. They are buffered until this function returns.
	defer r.sessions.beginOpening()()
	gotID := false
	ctx, done := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("the agent did not respond to session/new within %s", startTimeout))
	defer done()
	// The callback runs before the agent's next message is handled. So the updates that follow the response find their session.
	response, err := p.Call(ctx, "session/new", params, func(result json.RawMessage) {
		var made struct {
			SessionID string `json:"sessionId"`
		}
		_ = json.Unmarshal(result, &made) // the result is checked below
		if made.SessionID != "" {
			s.setOpenResponse(result)
			r.sessions.bindNative(s, p, made.SessionID)
			gotID = true
		}
	})
	if err == nil && !gotID {
		err = &jsonrpc.Error{Code: jsonrpc.CodeInternal, Message: "the agent responded to session/new without a sessionId"}
	}
	return response, err
}

// closeNative lets a process free the resources of a session, if it has the session open.
func closeNative(ctx context.Context, p *process, s *session) error {
	open := s.isOpenIn(p)
	s.setOpen(nil) // the session must be opened again, also if the agent cannot close it
	if !open || !p.capabilities.Close {
		return nil
	}
	_, err := p.Call(ctx, "session/close", withSession(nil, s.nativeID()), nil)
	return err
}
