package acphost

// A session's record has what a host needs to open the session again (session_record.go). It is stored in the metadata of the
// session's first run, normally encrypted. The key is in a step record, which readers of the thread do not get.
//
// This file is about sessions whose record is plain metadata. Sessions from before step records have this form.
// The file reads these records. session_record_upgrade.go encrypts them.

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// publicParams returns the parameters of a session without those that can contain secrets.
func publicParams(params json.RawMessage) json.RawMessage {
	fields := fieldsOf(params)
	maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return isSecret(name) })
	fields["mcpServers"] = json.RawMessage("[]")
	return encode(fields)
}

// isSecret reports whether a parameter of a session can contain secrets. Only the directories are known to be harmless.
func isSecret(param string) bool { return param != "cwd" && param != "additionalDirectories" }

// plain returns the record in the plain metadata of a session. It ignores a login in there. Choices has the settings in the order
// of their changes. Records of the oldest hosts have m.Settings instead.
func (r *records) plain(ctx context.Context, thread event.ThreadID, m metadata) (record, error) {
	stored := m.record
	stored.Login = nil
	if stored.Params == nil {
		return record{}, errNoSession
	}
	if stored.Choices != nil {
		return stored, nil
	}
	return r.withUnorderedSettings(ctx, thread, stored, m.Settings)
}

// withUnorderedSettings adds the settings of the oldest hosts to a record. Several settings can choose the agent's mode, and the
// agent can also change it by itself. These hosts stored neither which setting came last, nor the agent's own changes. So the
// mode is restored only if all settings and the agent's last report agree on it.
func (r *records) withUnorderedSettings(ctx context.Context, thread event.ThreadID, stored record, settings map[string]setting) (record, error) {
	modes := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		stored.choose(settings[name])
		if mode := settings[name].mode(); mode != "" {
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
	// The function never stops the search, so these are all runs of the thread, the oldest first.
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

// hasHostRunID reports whether a host, and not another client, seems to have created a run. Hosts prove that by signing the run's
// id with the session's key. For a run from before that key, the only sign is that its id has a form that hosts use.
func hasHostRunID(run event.Run, in translation.Input) bool {
	// If the run carries a decision on an interrupt, its id must follow from that of the interrupted run.
	if in.Resumes() {
		interrupted, ok := interruptedRun(in.Resume[0].InterruptID)
		return ok && run.RunID == resumingRunID(interrupted)
	}
	// Otherwise the id must follow from the ACP request, or be that of a turn that the agent has begun by itself (Unprompted).
	request := in.ForwardedProps.ACP
	return request != nil && (run.RunID == runID(run.ThreadID, request.Connection, request.ID) || request.Unprompted && strings.HasPrefix(string(run.RunID), backgroundPrefix(run.ThreadID)))
}
