package acphost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// The agent has its own copy of each session, the "native" session. After a restart of the agent, or on another host, the new
// process does not have it open. This file restores it from the session's record, which is stored in the cluster:
//
//  1. The agent loads the native session from its disk. If it cannot, it creates a new one.
//  2. If the agent then lacks the user's last prompt, the record gets NeedsHistory. The next prompt includes the conversation.
//  3. The agent gets the session's settings again, such as its mode (session_settings.go).

// loadTimeout is how long the agent can take to load a session. After that, a new session replaces it.
const loadTimeout = time.Minute

// sessionRestorer restores sessions in the agent.
type sessionRestorer struct {
	client   *client.Client
	name     event.HolderID // of this host
	log      *slog.Logger
	agent    *agent
	sessions *sessions
	records  *records
}

// ensureLoaded loads a session into the agent for a request that is not a prompt.
func (h *Host) ensureLoaded(ctx context.Context, s *session) (*process, error) {
	stored, err := h.records.load(ctx, s)
	if err != nil {
		return nil, err
	}
	p := h.agent.running()
	// The process has the session open with the record's parameters, and no other host has used it since.
	if s.isCurrentIn(p, stored, h.cfg.Name) {
		return p, nil
	}
	// New parameters wait for the end of a running turn.
	if s.isOpenIn(p) && s.currentTurn() != nil {
		return p, nil
	}
	// Loading needs the session for itself. So it waits for the turn of a prompt, and ends a background turn, which records
	// what the agent sends between prompts.
	defer h.reserveSession(s)()
	if err := s.turnLock.lock(ctx); err != nil {
		return nil, err
	}
	defer s.turnLock.unlock()
	if stored, err = h.records.load(ctx, s); err != nil { // a turn may have changed it meanwhile
		return nil, err
	}
	return h.restorer.restore(ctx, s, &stored)
}

// restore opens the session in the agent's current process, and keeps stored up to date. The caller holds s.turnLock.
func (r *sessionRestorer) restore(ctx context.Context, s *session, stored *record) (*process, error) {
	r.agent.offerLogin(stored.Login) // the agent gets the session's credentials, if this host has none yet
	p, err := r.agent.ensureRunning(ctx)
	if err != nil || s.isCurrentIn(p, *stored, r.name) {
		return p, err
	}
	last, err := lastRequest(ctx, r.client, s.id)
	if err != nil {
		return nil, err
	}
	// Until endLoading, the agent's updates are not recorded. They are only searched for the last prompt.
	s.beginLoading(last.text)
	defer s.endLoading()
	p, remembers, err := r.reloadOrReplace(ctx, p, s, *stored, last)
	if err != nil {
		return nil, err
	}
	params := stored.Params
	*stored, err = r.records.change(ctx, s, func(stored *record) {
		stored.Native, stored.Host, stored.Login = s.nativeID(), r.name, r.agent.currentLogin()
		stored.NeedsHistory = stored.NeedsHistory || !remembers
	})
	if err != nil {
		return nil, err
	}
	err = r.restoreSettings(ctx, p, s, stored.Choices)
	if len(stored.Choices) > 0 {
		s.awaitQuiet(ctx, replayQuiet) // so that the updates which the settings cause are not recorded either
	}
	// Mark the session as open, also if the agent has rejected the mode (errModeLost). So that error is reported only once, and
	// the next prompt uses the agent's own mode.
	if err == nil || errors.Is(err, errModeLost) {
		s.setOpen(params)
	}
	return p, err
}

// reloadOrReplace lets the agent load its own session, or create a new one if it cannot. It returns the process that has the
// session then, and reports whether that process knows the conversation.
func (r *sessionRestorer) reloadOrReplace(ctx context.Context, p *process, s *session, stored record, last sentPrompt) (_ *process, remembers bool, err error) {
	remembers, err = r.reload(ctx, p, s, stored, last)
	if ctx.Err() != nil {
		return nil, false, context.Cause(ctx)
	}
	if err == nil {
		if !remembers {
			r.log.Info("the agent has loaded the session without the last request; it gets the conversation", "session", s.id)
		}
		return p, remembers, nil
	}
	r.log.Info("the agent no longer knows the session; a new session gets the conversation", "session", s.id, "error", err)
	p, err = r.agent.ensureRunning(ctx) // the attempt to load the session may have ended the agent
	if err != nil {
		return nil, false, err
	}
	_, err = r.openNative(ctx, p, s, stored.Params)
	return p, false, err
}

// reload lets the agent read the session from its own disk, and reports whether the agent then knows the conversation.
// It prefers session/load, because only the agent's replay shows that.
func (r *sessionRestorer) reload(ctx context.Context, p *process, s *session, stored record, last sentPrompt) (remembers bool, err error) {
	ctx, done := context.WithTimeoutCause(ctx, loadTimeout, fmt.Errorf("it took more than %s to load the session", loadTimeout))
	defer done()
	if err := closeNative(ctx, p, s); err != nil { // an agent may ignore new parameters for an open session
		r.log.Warn("the agent did not close a session before it got new parameters", "session", s.id, "error", err)
	}
	method := "session/load"
	switch {
	case p.capabilities.Load:
	case p.capabilities.Resume:
		method = "session/resume"
	default:
		return false, errors.New("it cannot load sessions")
	}
	r.sessions.bindNative(s, p, stored.Native)
	response, err := p.Call(ctx, method, withSession(stored.Params, stored.Native), nil)
	if err != nil {
		return false, err
	}
	// The response has the agent's modes and options, which a client gets when it loads the session.
	s.setOpenResponse(response)
	// session/resume replays nothing, so the host must guess. The agent knows the conversation if the session was last used on this
	// host, and nothing suggests that the agent died before it saved the last prompt.
	if !p.capabilities.Load {
		return !last.maybeUnsaved && stored.Host == r.name, nil
	}
	// Wait for the end of the replay. The result says whether the replay had the last prompt.
	return s.awaitQuiet(ctx, replayMaxWait), nil
}
