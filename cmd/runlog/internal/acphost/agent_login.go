package acphost

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// This file keeps the agent logged in across its processes, and across hosts.

// loginTimeout is how long the agent can take for a repeated authenticate.
const loginTimeout = time.Minute

// loggedOut is a sentinel for the stored login, which otherwise has the parameters of authenticate. It says that a client has
// logged out. nil cannot say that: it means "no login is known", and offerLogin would replace it with an older login.
var loggedOut = json.RawMessage("false")

// login forwards authenticate or logout. Clients send these once, but each process of the agent needs them. So the
// host remembers the last one, also in the records of its sessions, where another host finds it.
func (h *endpoint) login(ctx context.Context, m message) (json.RawMessage, error) {
	p, err := h.agent.ensureRunning(ctx)
	if err != nil {
		return nil, err
	}
	response, err := p.Call(ctx, m.Method, m.Params, nil)
	if err != nil {
		return nil, err
	}
	login := loggedOut
	if m.Method == "authenticate" {
		login = encode(fieldsOf(m.Params))
	}
	if !h.agent.setLogin(p, login) {
		return response, nil
	}
	for _, s := range h.sessions.all() {
		// Skip a session that this host has never opened in its agent. Its record keeps its login.
		if p, _ := s.inAgent(); p == nil {
			continue
		}
		if _, err := h.records.change(h.ctx, s, func(r *record) { r.Login = h.agent.currentLogin() }); err != nil {
			h.log.Warn("a session keeps its earlier login", "session", s.id, "error", err)
		}
	}
	return response, nil
}

// setLogin records the login that a process has accepted, and reports whether it is a new one.
func (a *agent) setLogin(p *process, login json.RawMessage) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	changed = !bytes.Equal(a.login, login)
	a.login, p.loggedIn = login, true
	return changed
}

// offerLogin sets a login that was stored elsewhere, unless the host has one. It comes from a session's record, or from the
// parent process, which keeps it when the worker process with this host is restarted.
func (a *agent) offerLogin(login json.RawMessage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.login == nil && json.Valid(login) {
		a.login = login
	}
}

func (a *agent) currentLogin() json.RawMessage {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.login
}

// repeatLogin gives a process the login, once. If that fails, the agent's responses tell the client to log in.
func (a *agent) repeatLogin(p *process) {
	a.mu.Lock()
	login, needed := a.login, a.login != nil && !p.loggedIn
	p.loggedIn = p.loggedIn || needed
	a.mu.Unlock()
	if !needed || bytes.Equal(login, loggedOut) {
		return
	}
	ctx, done := context.WithTimeoutCause(a.ctx, loginTimeout, fmt.Errorf("no response within %s", loginTimeout))
	defer done()
	if _, err := p.Call(ctx, "authenticate", login, nil); err != nil {
		a.log.Warn("the new process of the agent did not accept the last login", "error", err)
	}
}
