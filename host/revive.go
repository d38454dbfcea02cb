package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/rawjson"
)

const (
	// loadPatience is how long the agent can take to load a session. After that, a new session replaces it.
	loadPatience = time.Minute
	// envelopeChars is how many characters of the conversation a new session gets.
	envelopeChars = 100_000
)

// errNoPrompt is the error of a run that another client created without a request.
var errNoPrompt = errors.New("the last message in the run's input is not from the user, so there is nothing to answer")

// reviver loads sessions into the agent again, after the agent was restarted or the session has moved to
// another host.
type reviver struct {
	client   *client.Client
	name     event.HolderID // of this host
	log      *slog.Logger
	agent    *agent
	sessions *sessions
}

// prepare makes the agent ready for a run. It returns the prompt for the agent.
func (r *reviver) prepare(s *session, run *hold, what task) (*process, json.RawMessage, error) {
	ctx := run.handle.Context()
	var told string // the text that replaces the run's own prompt
	var err error
	switch {
	case what.handed:
		told, err = r.cutOff(ctx, run)
	case run.input.Answers():
		told, err = r.lateAnswer(ctx, run)
	}
	if err != nil {
		return nil, nil, err
	}
	prompt := what.prompt
	if told != "" {
		prompt = translation.Blocks(nil, translation.TextBlock(told))
	} else if prompt == nil {
		if prompt = run.input.Prompt(); string(prompt) == "[]" {
			return nil, nil, errNoPrompt
		}
	}
	if what.record == nil {
		known, err := loadRecord(ctx, r.client, s.id, client.Read{Linearizable: true})
		if err != nil {
			return nil, nil, err
		}
		what.record = &known
	}
	p, reloaded, err := r.revive(ctx, s, *what.record, what.doubtful != "")
	if err != nil {
		return nil, nil, err
	}
	noted := true
	if reloaded && what.doubtful != "" {
		if noted, err = r.noted(ctx, s, what.doubtful); err != nil {
			return nil, nil, err
		}
	}
	if !noted || s.isUntold() {
		conversation, err := r.conversation(ctx, run, what.handed)
		if err != nil {
			return nil, nil, err
		}
		if conversation != "" {
			prompt = translation.Blocks(prompt, translation.TextBlock(conversation))
		}
	}
	return p, prompt, nil
}

// noted reports whether the agent repeated a run's request while it loaded the session. Then the agent has
// stored the request.
func (r *reviver) noted(ctx context.Context, s *session, run event.RunID) (bool, error) {
	page, err := r.client.Events(ctx, run, client.EventsQuery{Limit: 1})
	if err != nil || len(page.Records) == 0 {
		return true, err
	}
	in, err := translation.InputOf(page.Records[0].Raw)
	return s.repeated(translation.LastText(in.Prompt())), err
}

// ready loads a session into the agent for a request that is not a prompt.
func (r *reviver) ready(ctx context.Context, id event.ThreadID) (*session, *process, error) {
	known, err := loadRecord(ctx, r.client, id, client.Read{Linearizable: true})
	if err != nil {
		return nil, nil, err
	}
	s := r.sessions.get(id)
	p, err := r.agent.up(ctx)
	if err != nil || s.knows(p, known.Native) {
		return s, p, err
	}
	select {
	case <-s.idle:
		defer func() { s.idle <- struct{}{} }()
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	p, _, err = r.revive(ctx, s, known, false)
	return s, p, err
}

// revive loads the session into the agent's current process. The caller has the session's turn. reloaded is
// true if the agent has read the session from its own disk. With replay, the agent repeats the conversation
// while it loads, if it supports that.
func (r *reviver) revive(ctx context.Context, s *session, known record, replay bool) (p *process, reloaded bool, err error) {
	p, err = r.agent.up(ctx)
	if err != nil || s.knows(p, known.Native) {
		return p, false, err
	}
	s.setUntold(known.Untold)
	if err = r.reload(ctx, p, s, known, replay); err != nil {
		if ctx.Err() != nil {
			return nil, false, context.Cause(ctx)
		}
		r.log.Info("the agent no longer knows the session; a new session gets the conversation", "session", s.id, "error", err)
		p, err = r.renew(ctx, s, known)
		if err != nil {
			return nil, false, err
		}
	} else {
		reloaded = true
	}
	for _, name := range slices.Sorted(maps.Keys(known.Settings)) {
		chosen := known.Settings[name]
		if _, err := p.Call(ctx, chosen.Method, withSession(chosen.Params, s.nativeID()), nil); err != nil {
			r.log.Warn("the agent rejected an earlier setting of the session", "session", s.id, "method", chosen.Method, "error", err)
		}
	}
	return p, reloaded, nil
}

// renew creates a new session in place of one that the agent does not know.
func (r *reviver) renew(ctx context.Context, s *session, known record) (*process, error) {
	p, err := r.agent.up(ctx) // the attempt to load the session may have ended the agent
	if err != nil {
		return nil, err
	}
	s.setUntold(true)
	if _, err := r.openNative(ctx, p, s, known.Params); err != nil {
		return nil, err
	}
	return p, patchRecord(ctx, r.client, s.id, map[string]any{"native": s.nativeID(), "host": r.name, "untold": true})
}

// knowsAll records that the agent has worked with the conversation that it was given.
func (r *reviver) knowsAll(ctx context.Context, s *session) {
	if !s.isUntold() {
		return
	}
	if err := patchRecord(ctx, r.client, s.id, map[string]any{"untold": nil}); err != nil {
		r.log.Warn("the agent will get the conversation again", "session", s.id, "error", err)
		return
	}
	s.setUntold(false)
}

// reload lets the agent read the session from its own disk.
func (r *reviver) reload(ctx context.Context, p *process, s *session, known record, replay bool) error {
	method := ""
	switch {
	case p.can.Resume && !(replay && p.can.Load):
		method = "session/resume"
	case p.can.Load:
		method = "session/load"
	default:
		return errors.New("it cannot load sessions")
	}
	r.sessions.settle(s, nil, known.Native)
	s.repeats(true) // the updates that come now are in the log already
	ctx, done := context.WithTimeoutCause(ctx, loadPatience, fmt.Errorf("%s took more than %s", method, loadPatience))
	defer done()
	answer, err := p.Call(ctx, method, withSession(known.Params, known.Native), func(json.RawMessage) { s.repeats(false) })
	s.repeats(false)
	if err == nil {
		r.sessions.settle(s, p, known.Native)
		s.setOffers(answer)
	}
	return err
}

// openNative creates a session in the agent, and returns the agent's answer.
func (r *reviver) openNative(ctx context.Context, p *process, s *session, params json.RawMessage) (json.RawMessage, error) {
	defer r.sessions.open()()
	named := false
	ctx, done := context.WithTimeoutCause(ctx, startPatience, fmt.Errorf("the agent did not answer session/new within %s", startPatience))
	defer done()
	answer, err := p.Call(ctx, "session/new", params, func(result json.RawMessage) {
		var made struct {
			SessionID string `json:"sessionId"`
		}
		_ = json.Unmarshal(result, &made) // the result is checked below
		if made.SessionID != "" {
			r.sessions.settle(s, p, made.SessionID)
			named = true
		}
	})
	if err == nil && !named {
		err = &jsonrpc.Error{Code: jsonrpc.CodeInternal, Message: "the agent answered session/new without a sessionId"}
	}
	s.setOffers(answer)
	return answer, err
}

// withSession returns a request's parameters with the agent's own id for the session.
func withSession(params json.RawMessage, native string) map[string]json.RawMessage {
	members := map[string]json.RawMessage{}
	_ = json.Unmarshal(params, &members) // parameters that are not an object have no other members
	id, err := rawjson.Marshal(native)
	if err != nil {
		panic(err) // a string always has an encoding
	}
	members["sessionId"] = id
	return members
}

// conversation returns the earlier conversation, shortened for an agent that does not know it. It includes the
// events of the current run only if the agent must continue that run.
func (r *reviver) conversation(ctx context.Context, run *hold, goesOn bool) (string, error) {
	q := client.EnvelopeQuery{Format: "text", MaxChars: envelopeChars}
	if !goesOn {
		before, whole, err := r.runsBefore(ctx, run)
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

// runsBefore returns the previous run. whole reports whether the chain of parents from there leads to the
// start of the session. It does not if another client has created a run without its parent.
func (r *reviver) runsBefore(ctx context.Context, run *hold) (before event.RunID, whole bool, err error) {
	none := 0
	thread, err := r.client.Thread(ctx, run.thread(), client.ThreadQuery{Limit: 2, Messages: &none, Read: client.Read{Linearizable: true}})
	if err != nil {
		return "", false, err
	}
	for _, other := range thread.Runs {
		if other.RunID != run.id() {
			before = other.RunID
			break
		}
	}
	if before == "" || before == recordRun(run.thread()) {
		return "", false, nil // there is no earlier conversation
	}
	chain, err := r.client.Thread(ctx, run.thread(), client.ThreadQuery{Head: before, Limit: 1000, Messages: &none})
	if err != nil {
		return "", false, err
	}
	return before, len(chain.Runs) > 0 && chain.Runs[len(chain.Runs)-1].RunID == recordRun(run.thread()), nil
}
