package acphost

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// A session's record has what a host needs to open the session again, including secrets. Normally it is encrypted ("sealed") with
// the session's key. That key is in the session's origin: a step record that also has the first version of the record. Readers of
// the thread do not get the content of step records.
//
// Older sessions have no origin, and their record is plain metadata of their first run, which readers can see
// (session_record_legacy.go). This file upgrades such a session: it writes an origin and encrypts the record. That happens when a
// host first reads the session, and for all sessions when a host starts.

// upgradePause is the time between two attempts to upgrade the sessions.
const upgradePause = 10 * time.Second

// upgradeSessions upgrades all sessions of the agent, also those that nobody uses any more. It tries until that succeeds.
func (h *Host) upgradeSessions() {
	for {
		err := h.upgradeAll()
		if err == nil || h.ctx.Err() != nil {
			return
		}
		h.log.Warn("some older sessions still have their parameters in metadata; the host tries again", "error", err)
		if sleep.For(h.ctx, upgradePause) != nil {
			return
		}
	}
}

// upgradeAll tries once to upgrade each session with a plain record. One that fails does not hold up the others.
func (h *Host) upgradeAll() (failed error) {
	for run, err := range h.cfg.Client.Runs(h.ctx, event.RunQuery{Prefix: h.sessions.prefix, Limit: event.MaxRunLimit}) {
		if err != nil {
			return err
		}
		m := metadataOf(run)
		if !h.sessions.ours(run.ThreadID) || !hasPlainRecord(run, m) {
			continue
		}
		// originOrUpgrade upgrades the session as a side effect.
		if _, err := h.records.originOrUpgrade(h.ctx, run.ThreadID, m); err != nil {
			failed = err
		}
	}
	return failed
}

// hasPlainRecord reports whether a run is the first one of a session, and has neither a step record nor encrypted metadata.
func hasPlainRecord(run event.Run, m metadata) bool {
	const plainTail = 2 // RUN_STARTED and RUN_FINISHED
	isFirstRun := run.RunID == recordRun(run.ThreadID) && run.Status == event.StatusCompleted
	return isFirstRun && run.Tail == plainTail && m.Sealed == nil && m.Params != nil
}

// originOrUpgrade returns a session's origin, and upgrades the session if it has none. The new origin goes into another run,
// <thread>.key, because the session's first run has ended. Then the secrets are removed from the metadata.
func (r *records) originOrUpgrade(ctx context.Context, thread event.ThreadID, m metadata) (*origin, error) {
	o, err := r.originIn(ctx, recordRun(thread))
	if o != nil || err != nil {
		return o, err
	}
	id := keyRun(thread)
	if o, err = r.originIn(ctx, id); errors.Is(err, event.ErrRunNotFound) {
		if err = r.addOrigin(ctx, thread, m); err == nil {
			o, err = r.originIn(ctx, id)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case o == nil:
		return nil, errors.New("another client has used the run id " + string(id))
	case m.Sealed != nil:
		// The metadata was converted already.
		return o, nil
	}
	if err := r.retainForever(ctx, id); err != nil {
		return nil, err
	}
	return o, r.patch(ctx, thread, encryptionPatch(o, m))
}

// encryptionPatch returns the merge patch that replaces the secrets in the metadata by the encrypted record. null removes a field.
func encryptionPatch(o *origin, m metadata) map[string]any {
	params := map[string]any{}
	for name := range fieldsOf(m.Params) {
		if isSecret(name) {
			params[name] = nil
		}
	}
	// As in publicParams, the list of MCP servers stays, but is empty.
	params["mcpServers"] = []any{}
	first := o.First
	first.Params = nil // the origin has them
	// choices are the session's settings, such as its mode. They are in the encrypted record from now on.
	return map[string]any{"params": params, "choices": nil, "sealed": o.Key.seal(first)}
}

// addOrigin creates the run <thread>.key, with a new key and the session's plain record as its origin.
func (r *records) addOrigin(ctx context.Context, thread event.ThreadID, m metadata) error {
	first, err := r.plain(ctx, thread, m)
	if err != nil {
		return err
	}
	state, err := readThreadState(ctx, r.client, thread)
	if err != nil {
		return err
	}
	return writeWhole(ctx, r.client, keyRun(thread), completedRun(thread, keyRun(thread), state.newest(), nil, newOrigin(first)))
}
