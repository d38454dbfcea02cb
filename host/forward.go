package host

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/runlog/runlog/internal/rawjson"
)

// forward sends all other messages to the agent.
func (h *Host) forward(ctx context.Context, m message) (json.RawMessage, error) {
	if m.session == "" {
		p, err := h.agent.up(ctx)
		if err != nil {
			return nil, err
		}
		if !m.IsRequest() {
			return nil, p.Notify(m.Method, m.Params)
		}
		return p.Call(ctx, m.Method, m.Params, nil)
	}
	s, p, err := h.reviver.ready(ctx, m.session)
	if err != nil {
		return nil, err
	}
	params := withSession(m.Params, s.nativeID())
	if !m.IsRequest() {
		return nil, p.Notify(m.Method, params)
	}
	answer, err := p.Call(ctx, m.Method, params, nil)
	if err == nil && strings.HasPrefix(m.Method, "session/set_") {
		err = h.remember(ctx, m)
	}
	return answer, err
}

// remember stores a client's setting in the session's record, for the next process of the agent.
func (h *Host) remember(ctx context.Context, m message) error {
	params := map[string]json.RawMessage{}
	if err := json.Unmarshal(m.Params, &params); err != nil {
		return err
	}
	delete(params, "sessionId")
	raw, err := rawjson.Marshal(params)
	if err != nil {
		return err
	}
	name := m.Method
	var option string
	if json.Unmarshal(params["configId"], &option) == nil {
		name += " " + option
	}
	return patchRecord(ctx, h.cfg.Client, m.session, map[string]any{"settings": map[string]setting{name: {m.Method, raw}}})
}
