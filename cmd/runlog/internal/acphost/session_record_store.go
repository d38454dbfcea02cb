package acphost

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// The record of a session has what any host needs to open the session again. It can contain secrets. This file reads and writes
// it in the first run of the session's thread. session_record.go describes the format. There are two parts:
//
//   - The "origin" is a step record, which never changes. It has a random key and the first version of the record.
//   - Each later version is "sealed": encrypted with that key, and stored in the run's metadata.

// records reads and writes the records of sessions.
type records struct {
	client          *client.Client
	log             *slog.Logger
	retainForbidden atomic.Bool // the host's key does not allow it to set a retention
}

// abandonedMs is how long the first run of a session stays open if the host dies while it creates the session.
const abandonedMs = 60_000

// errNoSession is the response to a request for a session that does not exist.
var errNoSession = &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "there is no such session"}

// create creates the thread of a new session. Its first run gets the part of the record without secrets as metadata, and the whole
// record in a step record.
func (r *records) create(ctx context.Context, s *session, first record) error {
	id, window := recordRun(s.id), int64(abandonedMs)
	public := record{Agent: first.Agent, Host: first.Host, Native: first.Native, Params: publicParams(first.Params)}
	_, err := r.client.CreateRun(ctx, client.NewRun{RunID: id, ThreadID: s.id, Metadata: encode(map[string]record{"acp": public}), TakeoverMs: &window})
	if err != nil {
		return err
	}
	events := []event.Event{newOrigin(first), {Raw: encode(map[string]any{"type": "RUN_FINISHED", "threadId": s.id, "runId": id})}}
	tail := event.Offset(1) // the new run has only its RUN_STARTED
	if _, err := r.client.Append(ctx, event.Batch{Run: id, Expect: &tail, Events: events}); err != nil {
		return err
	}
	return r.retainForever(ctx, id)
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
	run, err := r.client.Run(ctx, recordRun(s.id), viewNow) // a linearizable read
	// If the first run has not completed, the creation of the session was not finished.
	if errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) || err == nil && run.Status != event.StatusCompleted {
		return record{}, errNoSession
	}
	if err != nil {
		return record{}, err
	}
	m := metadataOf(run)
	// The origin never changes, so it is read only once. A session without one gets it now.
	if s.stored.origin == nil {
		o, err := r.originOrUpgrade(ctx, s.id, m)
		if err != nil {
			return record{}, err
		}
		s.stored.origin, s.stored.newest = o, o.First
	}
	if m.Sealed != nil && !s.stored.adoptSealed(m.Sealed) {
		r.log.Warn("somebody has changed the metadata of a session. The host ignores the change", "session", s.id)
	}
	return s.stored.newest, nil
}

// adoptSealed decrypts a version of the record, and reports whether the session's key opens it. Any writer can change the
// metadata, so a version that is older than what this process has seen is ignored. The caller holds s.mu.
func (s *storedRecord) adoptSealed(sealed []byte) (authentic bool) {
	var version record
	if s.origin.Key.open(sealed, &version) != nil {
		return false
	}
	if version.Params == nil { // they are those of the first version
		version.Params = s.origin.First.Params
	}
	if version.Revision >= s.newest.Revision {
		s.newest = version
	}
	return true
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
	edit(&after)
	if bytes.Equal(encode(before), encode(after)) {
		return before, nil
	}
	after.Revision++
	if err := r.patch(ctx, s.id, metadataPatch(s.stored.origin, after)); err != nil {
		return record{}, err
	}
	s.stored.newest = after
	return after, nil
}

// metadataPatch returns the fields that store a new version of the record.
func metadataPatch(sessionOrigin *origin, version record) map[string]any {
	if bytes.Equal(version.Params, sessionOrigin.First.Params) {
		// The size of metadata is limited, so omit what the origin has. adoptSealed puts it back.
		version.Params = nil
	}
	return map[string]any{"host": version.Host, "native": version.Native, "sealed": sessionOrigin.Key.seal(version)}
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
