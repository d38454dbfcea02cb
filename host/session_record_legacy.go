package host

// A session's record has what a host needs to open the session again (session_record.go). Normally it is encrypted with a key,
// which is in the session's origin: a step record that also has the first version of the record.
//
// This file is about sessions whose record is plain metadata. Hosts wrote such records before step records existed, and a host
// still does while the cluster has older nodes. The file reads these records, and converts them to the encrypted form.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/sleep"
)

// upgradePause is the time between two attempts to upgrade the sessions.
const upgradePause = 10 * time.Second

var errSecretsNeedUpgrade = translation.Failure(jsonrpc.CodeInternal, "upgrade_pending",
	"mcpServers and _meta can contain secrets, and older nodes would show them to readers. Upgrade all nodes first", nil)

// publicParams returns the parameters of a session without those that can contain secrets.
func publicParams(params json.RawMessage) json.RawMessage {
	fields := fieldsOf(params)
	maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return isSecret(name) })
	fields["mcpServers"] = json.RawMessage("[]")
	return encode(fields)
}

func isSecret(param string) bool { return param != "cwd" && param != "additionalDirectories" }

func hasSecrets(params json.RawMessage) bool {
	for name, value := range fieldsOf(params) {
		if isSecret(name) && !slices.Contains([]string{"null", "[]", "{}"}, string(encode(value))) {
			return true
		}
	}
	return false
}

// originOf returns a session's origin. A session with a plain record gets one in another run, <thread>.key, because its first
// run has ended. Then the secrets are removed from the metadata.
func (r *records) originOf(ctx context.Context, thread event.ThreadID, m metadata) (*origin, error) {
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
	// Convert the metadata. The patch is a merge patch, in which null removes a field. The encrypted record leaves the parameters
	// out, because the origin has them.
	params := map[string]any{}
	for name := range fieldsOf(m.Params) {
		if isSecret(name) {
			params[name] = nil
		}
	}
	params["mcpServers"] = []any{}
	first := o.First
	first.Params = nil
	return o, r.patch(ctx, thread, map[string]any{"params": params, "choices": nil, "sealed": o.Key.seal(first)})
}

func (r *records) addOrigin(ctx context.Context, thread event.ThreadID, m metadata) error {
	first, err := r.plain(ctx, thread, m)
	if err != nil {
		return err
	}
	state, err := readThreadState(ctx, r.client, thread)
	if err != nil {
		return err
	}
	return writeWhole(ctx, r.client, keyRun(thread), translation.WholeRun(thread, keyRun(thread), state.newest(), nil, false, newOrigin(first)))
}

// plain returns a plain record. Older hosts stored settings without their order, and without the agent's own changes.
// So a mode is restored only if all that is known about it agrees.
func (r *records) plain(ctx context.Context, thread event.ThreadID, m metadata) (record, error) {
	stored := m.record
	stored.Login = nil
	if stored.Params == nil {
		return record{}, errNoSession
	}
	// Choices are the settings in their order. The oldest hosts wrote only the unordered Settings, which the rest converts.
	if stored.Choices != nil {
		return stored, nil
	}
	// Collect all modes that the session may have: those in the settings, and the last one that the agent has reported.
	modes := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(m.Settings)) {
		stored.choose(m.Settings[name])
		if mode := m.Settings[name].mode(); mode != "" {
			modes[mode] = true
		}
	}
	if len(modes) == 1 {
		reported, err := r.reportedMode(ctx, thread)
		if err != nil {
			return record{}, err
		}
		if reported != "" {
			modes[reported] = true
		}
	}
	if len(modes) > 1 {
		stored.forgetMode()
	}
	return stored, nil
}

// reportedMode returns the last mode that the agent has reported in a thread, or "".
func (r *records) reportedMode(ctx context.Context, thread event.ThreadID) (mode string, err error) {
	runs, err := runsBack(ctx, r.client, thread, func(event.Run) bool { return false })
	for _, run := range runs {
		err = cmp.Or(err, eachEvent(ctx, r.client, run, func(raw json.RawMessage) {
			reported := translation.SettingsIn(translation.UpdateIn(raw))
			mode = cmp.Or(reported.Mode, mode)
			for _, o := range reported.Options {
				mode = cmp.Or(optionSetting(o).mode(), mode)
			}
		}))
	}
	return mode, err
}

// upgradeSessions gives all sessions of the agent a key, also those that nobody uses any more. It waits for the upgrade of the
// cluster.
func (h *Host) upgradeSessions() {
	for {
		err := h.upgradeAll()
		if err == nil || h.ctx.Err() != nil {
			return
		}
		if !errors.Is(err, client.ErrUpgradePending) {
			h.log.Warn("some older sessions still have their parameters in metadata; the host tries again", "error", err)
		}
		if sleep.For(h.ctx, upgradePause) != nil {
			return
		}
	}
}

func (h *Host) upgradeAll() (failed error) {
	for run, err := range h.cfg.Client.Runs(h.ctx, event.RunQuery{Prefix: h.sessions.prefix, Limit: event.MaxRunLimit}) {
		if err != nil {
			return err
		}
		const plainTail = 2 // RUN_STARTED and RUN_FINISHED
		m := metadataOf(run)
		isFirstRun := h.sessions.ours(run.ThreadID) && run.RunID == recordRun(run.ThreadID)
		isPlain := run.Status == event.StatusCompleted && run.Tail == plainTail && m.Sealed == nil && m.Params != nil
		if !isFirstRun || !isPlain {
			continue
		}
		if _, err := h.records.originOf(h.ctx, run.ThreadID, m); errors.Is(err, client.ErrUpgradePending) {
			return err
		} else if err != nil {
			failed = err
		}
	}
	return failed
}

// hasOldForm reports whether a run without a signature looks like a run of a host.
func hasOldForm(run event.Run, in translation.Input) bool {
	if in.Answers() {
		interrupted, ok := interruptedRun(in.Resume[0].InterruptID)
		return ok && run.RunID == resumingRunID(interrupted)
	}
	r := in.ForwardedProps.ACP
	return r != nil && (run.RunID == runID(run.ThreadID, r.Connection, r.ID) || r.Unprompted && strings.HasPrefix(string(run.RunID), backgroundPrefix(run.ThreadID)))
}
