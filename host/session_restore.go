package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
)

const (
	// loadTimeout is how long the agent can take to load a session. After that, a new session replaces it.
	loadTimeout = time.Minute
	// envelopeChars is how many characters of the conversation a new session gets.
	envelopeChars = 100_000
)

// sessionRestorer loads sessions into the agent again, after the agent was restarted or the session has moved to
// another host.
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
	// Nothing is loaded if the agent has the session as the record describes it. The same holds if the agent has it with older
	// parameters, and a turn is running. The new parameters then wait for the end of the turn.
	if p := h.agent.running(); s.isCurrentIn(p, stored, h.cfg.Name) || s.isOpenIn(p) && s.currentTurn() != nil {
		return p, nil
	}
	// Loading needs the session for itself. End a background turn, and wait for the token that s.idle holds while no turn runs.
	defer h.reserveSession(s)()
	select {
	case <-s.idle:
		defer func() { s.idle <- struct{}{} }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if stored, err = h.records.load(ctx, s); err != nil { // a turn may have changed it meanwhile
		return nil, err
	}
	return h.restorer.restore(ctx, s, &stored)
}

// restore opens the session in the agent's current process, and keeps stored up to date. The caller has taken the token
// from s.idle.
func (r *sessionRestorer) restore(ctx context.Context, s *session, stored *record) (*process, error) {
	r.agent.offerLogin(stored.Login)
	p, err := r.agent.ensureRunning(ctx)
	if err != nil || s.isCurrentIn(p, *stored, r.name) {
		return p, err
	}
	// Let the agent load its own session. The last prompt serves as a test of whether it still knows the conversation. If it cannot
	// load the session, it gets a new one.
	last, err := lastRequest(ctx, r.client, s.id)
	if err != nil {
		return nil, err
	}
	s.beginLoading(last.text)
	defer s.endLoading()
	remembers, err := r.reload(ctx, p, s, *stored, last)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		r.log.Info("the agent no longer knows the session; a new session gets the conversation", "session", s.id, "error", err)
		if p, err = r.agent.ensureRunning(ctx); err == nil { // the attempt to load the session may have ended the agent
			_, err = r.openNative(ctx, p, s, stored.Params)
		}
		if err != nil {
			return nil, err
		}
	} else if !remembers {
		r.log.Info("the agent has loaded the session without the last request; it gets the conversation", "session", s.id)
	}
	// Record where the session is now. With NeedsHistory, the next prompt brings the agent the conversation as a text.
	params := stored.Params
	*stored, err = r.records.change(ctx, s, func(stored *record) {
		stored.Native, stored.Host, stored.Login = s.nativeID(), r.name, r.agent.currentLogin()
		stored.NeedsHistory = stored.NeedsHistory || !remembers
	})
	if err != nil {
		return nil, err
	}
	// Repeat the stored settings (Choices), such as the mode. The updates that they cause are no news. So wait for them while the
	// session still counts as loading, which drops them.
	err = r.restoreSettings(ctx, p, s, stored.Choices)
	if len(stored.Choices) > 0 {
		s.awaitQuiet(ctx, false)
	}
	// A rejected mode (errModeLost) is reported only once: the session is open, and the next prompt uses the agent's own mode.
	if err == nil || errors.Is(err, errModeLost) {
		s.setOpen(params)
	}
	return p, err
}

// reload lets the agent read the session from its own disk, and reports whether the agent then knows the conversation.
// It prefers session/load, because only the agent's replay shows that.
func (r *sessionRestorer) reload(ctx context.Context, p *process, s *session, stored record, last request) (remembers bool, err error) {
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
	s.setOpenResponse(response)
	// session/resume replays nothing, so the host must guess. The agent knows the conversation if the session was last used on this
	// host, and nothing suggests that the agent died before it saved the last prompt.
	if !p.capabilities.Load {
		return !last.maybeUnsaved && stored.Host == r.name, nil
	}
	return s.awaitQuiet(ctx, true), nil
}

// closeNative lets a process free the resources of a session, if it has the session open.
func closeNative(ctx context.Context, p *process, s *session) error {
	open := s.isOpenIn(p)
	s.setOpen(nil)
	if !open || !p.capabilities.Close {
		return nil
	}
	_, err := p.Call(ctx, "session/close", withSession(nil, s.nativeID()), nil)
	return err
}

// openNative creates a session in the agent, and returns the agent's response.
func (r *sessionRestorer) openNative(ctx context.Context, p *process, s *session, params json.RawMessage) (json.RawMessage, error) {
	defer r.sessions.beginOpening()()
	named := false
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
			named = true
		}
	})
	if err == nil && !named {
		err = &jsonrpc.Error{Code: jsonrpc.CodeInternal, Message: "the agent responded to session/new without a sessionId"}
	}
	return response, err
}

// withSession returns a request's parameters with the agent's own id for the session.
func withSession(params json.RawMessage, native string) map[string]json.RawMessage {
	fields := fieldsOf(params)
	fields["sessionId"] = encode(native)
	return fields
}

// conversation returns the earlier conversation, shortened for an agent that does not know it. It includes the
// events of the current run only if the agent must continue that run.
func (r *sessionRestorer) conversation(ctx context.Context, run *heldRun, continuesRun bool) (string, error) {
	q := client.EnvelopeQuery{Format: "text", MaxChars: envelopeChars, Read: linearizable}
	// End the conversation at the previous run (Head), so that it does not repeat the new prompt. With a Head, only that run's chain
	// of parents is read. If the chain is broken, the whole thread is used instead.
	if !continuesRun {
		before, whole, err := r.runBefore(ctx, run)
		if err != nil || before == "" {
			return "", err
		}
		if whole {
			q.Head = before
		}
	}
	e, err := r.client.Envelope(ctx, run.thread(), q)
	if err != nil || e.Kept == 0 {
		return "", err
	}
	return e.Text, nil
}

// runBefore returns the previous run. whole reports whether the chain of parents from there leads to the
// start of the session. It does not if another client has created a run without its parent.
func (r *sessionRestorer) runBefore(ctx context.Context, run *heldRun) (before event.RunID, whole bool, err error) {
	seen := false
	_, err = runsBack(ctx, r.client, run.thread(), func(other event.Run) bool {
		if seen {
			before = other.RunID
		}
		seen = seen || other.RunID == run.id()
		return before != ""
	})
	if err != nil || before == "" || before == recordRun(run.thread()) {
		return "", false, err // there is no earlier conversation
	}
	none := 0
	chain, err := r.client.Thread(ctx, run.thread(), client.ThreadQuery{Head: before, Limit: event.MaxRunLimit, Messages: &none, Read: linearizable})
	if err != nil {
		return "", false, err
	}
	return before, len(chain.Runs) > 0 && chain.Runs[len(chain.Runs)-1].RunID == recordRun(run.thread()), nil
}
