package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
)

// This file passes on the client messages that the host does not handle itself.

// forward sends the agent a message that is about no session.
func (h *endpoint) forward(ctx context.Context, m message) (json.RawMessage, error) {
	agentProcess, err := h.agent.ensureRunning(ctx)
	if err != nil {
		return nil, err
	}
	if !m.IsRequest() {
		return nil, agentProcess.Notify(m.Method, m.Params)
	}
	return agentProcess.Call(ctx, m.Method, m.Params, nil)
}

// forwardInSession sends the agent a message about a session. If the message changes a setting, such as the mode, that is also
// stored in the session's record, so that the next process of the agent gets it.
func (h *endpoint) forwardInSession(ctx context.Context, s *session, m message) (json.RawMessage, error) {
	isSetting := strings.HasPrefix(m.Method, "session/set_")
	fields := fieldsOf(m.Params)
	delete(fields, "sessionId")
	chosen := setting{m.Method, encode(fields)}
	agentProcess, err := h.ensureLoaded(ctx, s)
	// errModeLost says that the restarted agent has rejected the session's stored mode. A request that sets a new mode is the
	// remedy, so it passes in spite of this error.
	if err != nil && (chosen.mode() == "" || !errors.Is(err, errModeLost)) {
		return nil, err
	}
	// The client knows the session by its thread's id, but the agent by its own, "native" id.
	params := withSession(m.Params, s.nativeID())
	switch {
	case !m.IsRequest():
		return nil, agentProcess.Notify(m.Method, params)
	case !isSetting:
		return agentProcess.Call(ctx, m.Method, params, nil)
	}
	// The setting is stored in the callback of Call, which runs before the agent's next message is handled. So the record gets
	// the changes in the agent's order. The callback cannot tell an error from a response without a result, which some agents send.
	// In that case, the setting is stored after the call.
	var once sync.Once
	var storeErr error
	store := func(response json.RawMessage) { once.Do(func() { storeErr = h.storeSettings(s, response, chosen) }) }
	// The setting must be stored even if the client disconnects.
	response, err := agentProcess.Call(h.ctx, m.Method, params, func(result json.RawMessage) {
		if result != nil {
			store(result)
		}
	})
	if err != nil {
		return nil, err
	}
	store(response)
	return response, storeErr
}
