package host

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
)

// record has what any host needs to open a session again.
//
// It can contain secrets, and it names commands that the agent starts. So readers of the thread must not get it, and
// clients must not be able to change it. Its first version is in a step record of the session's first run, <thread>.0,
// together with a random key. Later versions are in the metadata of that run, encrypted with the key.
//
// Sessions from before step records have a plain record in that metadata: see session_record_legacy.go.
type record struct {
	Agent string `json:"agent"`
	// Host is the host whose agent has the session on its disk.
	Host event.HolderID `json:"host"`
	// Native is the agent's own id for the session.
	Native string `json:"native"`
	// Params are the parameters of session/new, with the changes of later loads.
	Params json.RawMessage `json:"params,omitempty"`
	// Login has the parameters of the last authenticate, or is nil.
	Login json.RawMessage `json:"login,omitempty"`
	// NeedsHistory means that the agent does not know the conversation so far.
	NeedsHistory bool `json:"untold,omitempty"`
	// Choices are the settings, such as the mode, in the order of their last change.
	Choices []setting `json:"choices,omitempty"`
	// Revision counts the changes.
	Revision int `json:"revision,omitempty"`
}

// origin is the value of a session's step record: the session's key, and the first version of its record.
type origin struct {
	Key   sessionKey `json:"key"`
	First record     `json:"first"`

	// The run that has the step record, and the time of the step record. They are not stored in it.
	run  event.RunID
	time event.Time
}

// storedRecord is what a session remembers of its record.
type storedRecord struct {
	mu     requestLock // held from reading the record to writing it
	origin *origin     // nil: not read yet, or the session has none
	newest record      // the newest version that this process has seen
}

// metadata is the field "acp" in the metadata of a session's first run. If the session has a key, hosts read only
// Sealed. The other fields are then for people, and for hosts of older versions.
type metadata struct {
	record
	Sealed []byte `json:"sealed,omitempty"`
	// Settings are the settings that older hosts have stored, without their order.
	Settings map[string]setting `json:"settings,omitempty"`
}

// records reads and writes the records of sessions.
type records struct {
	client          *client.Client
	log             *slog.Logger
	retainForbidden atomic.Bool // the host's key does not allow it to set a retention
}

// abandonedMs is how long the first run of a session stays open if the host dies while it creates the session.
const abandonedMs = 60_000

// originStep is the name of a session's step record.
const originStep = "acp.session#1"

// errNoSession is the response to a request for a session that does not exist.
var errNoSession = &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "there is no such session"}

// These reads see everything that any host has written.
var (
	linearizable = client.Read{Linearizable: true}
	viewNow      = client.View{Read: linearizable}
)

// create creates the thread of a new session. Its first run gets the part of the record without secrets as metadata, and the whole
// record in a step record.
func (r *records) create(ctx context.Context, s *session, first record) error {
	id, window := recordRun(s.id), int64(abandonedMs)
	public := record{Agent: first.Agent, Host: first.Host, Native: first.Native, Params: publicParams(first.Params)}
	_, err := r.client.CreateRun(ctx, client.NewRun{RunID: id, ThreadID: s.id, Metadata: encode(map[string]record{"acp": public}), TakeoverMs: &window})
	if err != nil {
		return err
	}
	var events []event.Event
	// This read only tests whether the cluster supports step records. While it has older nodes, it does not (ErrUpgradePending).
	// The session then has only the metadata, which is not acceptable if its parameters have secrets.
	switch _, err := r.client.StepRecords(ctx, id, linearizable); {
	case err == nil:
		events = append(events, newOrigin(first))
	case !errors.Is(err, client.ErrUpgradePending):
		return err
	case hasSecrets(first.Params):
		return errSecretsNeedUpgrade
	}
	events = append(events, event.Event{Raw: encode(map[string]any{"type": "RUN_FINISHED", "threadId": s.id, "runId": id})})
	tail := event.Offset(1)
	if _, err := r.client.Append(ctx, event.Batch{Run: id, Expect: &tail, Events: events}); err != nil {
		return err
	}
	return r.retainForever(ctx, id)
}

// newOrigin returns the step record with a new key.
func newOrigin(first record) event.Event {
	key := make(sessionKey, keyBytes)
	rand.Read(key)
	step := map[string]any{"step": originStep, "value": origin{Key: key, First: first}}
	return event.Event{Raw: encode(map[string]any{"type": "RAW", "source": event.StepRecordSource, "event": step})}
}

// retainForever exempts a run from the cluster's retention, if the host's key allows that.
func (r *records) retainForever(ctx context.Context, id event.RunID) error {
	if r.retainForbidden.Load() {
		return nil
	}
	forever := event.RetainForever
	_, err := r.client.Retain(ctx, id, &forever)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == "forbidden" {
		r.retainForbidden.Store(true)
		r.log.Info("the host's key lacks the verb delete. If the cluster has a retention, a session ends when its first run is purged")
		return nil
	}
	return err
}

// load reads a session's record.
func (r *records) load(ctx context.Context, s *session) (record, error) {
	s.stored.mu.Lock()
	defer s.stored.mu.Unlock()
	return r.read(ctx, s)
}

// newestRecord returns the newest version of the record that this process has seen, if it keeps one.
func (s *session) newestRecord() (record, bool) {
	s.stored.mu.Lock()
	defer s.stored.mu.Unlock()
	return s.stored.newest, s.stored.origin != nil
}

// read reads a session's record. The caller holds s.stored.mu.
func (r *records) read(ctx context.Context, s *session) (record, error) {
	run, err := r.client.Run(ctx, recordRun(s.id), viewNow)
	// If the first run has not completed, the creation of the session was not finished.
	if errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) || err == nil && run.Status != event.StatusCompleted {
		return record{}, errNoSession
	}
	if err != nil {
		return record{}, err
	}
	m := metadataOf(run)
	// The origin never changes, so it is read only once.
	if s.stored.origin == nil {
		o, err := r.originOf(ctx, s.id, m)
		if errors.Is(err, client.ErrUpgradePending) {
			return r.plain(ctx, s.id, m)
		}
		if err != nil {
			return record{}, err
		}
		s.stored.origin, s.stored.newest = o, o.First
	}
	// Any writer can change the metadata. A version that the key does not open is ignored, and so is one that is older than what
	// this process has seen.
	if m.Sealed != nil {
		var later record
		if err := s.stored.origin.Key.open(m.Sealed, &later); err != nil {
			r.log.Warn("somebody has changed the metadata of a session. The host ignores the change", "session", s.id)
		} else if later.Revision >= s.stored.newest.Revision {
			// change leaves the parameters out while they are those of the first version.
			if later.Params == nil {
				later.Params = s.stored.origin.First.Params
			}
			s.stored.newest = later
		}
	}
	return s.stored.newest, nil
}

func metadataOf(run event.Run) metadata {
	var all struct {
		ACP metadata `json:"acp"`
	}
	_ = json.Unmarshal(run.Metadata, &all) // any writer can change the metadata, so it can have any form
	return all.ACP
}

// originIn returns the origin in a run, or nil if the run has none.
func (r *records) originIn(ctx context.Context, id event.RunID) (*origin, error) {
	all, err := r.client.StepRecords(ctx, id, linearizable)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	var e struct{ Event struct{ Value origin } }
	if json.Unmarshal(all[0].Raw, &e) != nil || len(e.Event.Value.Key) != keyBytes {
		return nil, fmt.Errorf("the step record of run %s is not from a host", id)
	}
	o := e.Event.Value
	o.run, o.time = id, all[0].Time
	return &o, nil
}

// change changes a session's record, and returns the new version.
func (r *records) change(ctx context.Context, s *session, edit func(*record)) (record, error) {
	s.stored.mu.Lock()
	defer s.stored.mu.Unlock()
	before, err := r.read(ctx, s)
	if err != nil {
		return record{}, err
	}
	after := before
	after.Choices = slices.Clone(before.Choices)
	if edit(&after); bytes.Equal(encode(before), encode(after)) {
		return before, nil
	}
	after.Revision++
	fields := map[string]any{"host": after.Host, "native": after.Native}
	switch o := s.stored.origin; {
	case o != nil:
		// The session has a key, so the record is encrypted. The size of metadata is limited, so unchanged parameters are left out.
		sealed := after
		if bytes.Equal(sealed.Params, o.First.Params) {
			sealed.Params = nil
		}
		fields["sealed"] = o.Key.seal(sealed)
	case hasSecrets(after.Params) && !bytes.Equal(before.Params, after.Params):
		// Without a key, new secrets would be readable in the metadata.
		return record{}, errSecretsNeedUpgrade
	default:
		// The session has no key yet, so the record is stored as plain metadata.
		fields["params"], fields["untold"], fields["choices"] = after.Params, after.NeedsHistory, append([]setting{}, after.Choices...)
	}
	if err := r.patch(ctx, s.id, fields); err != nil {
		return record{}, err
	}
	s.stored.newest = after
	return after, nil
}

// patch changes fields of a session's metadata. It is safe to repeat, because only the session's host writes them.
func (r *records) patch(ctx context.Context, thread event.ThreadID, fields map[string]any) error {
	for {
		_, err := r.client.PatchRun(ctx, recordRun(thread), encode(map[string]any{"acp": fields}))
		if !errors.Is(err, client.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}
