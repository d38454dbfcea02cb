package host

// A session's record has what a host needs to open the session again (session_record.go). Normally it is encrypted with a key,
// which is in the session's origin: a step record that also has the first version of the record.
//
// This file is about sessions whose record is plain metadata. Hosts wrote such records before step records existed, and a host
// still does while the cluster has older nodes. The file reads these records. session_record_upgrade.go encrypts them.

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/host/translation"
)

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

// plain returns the record in the plain metadata of a session.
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

// withUnorderedSettings adds the settings of the oldest hosts to a record. These hosts stored neither the order nor the agent's own
// changes. So the mode is restored only if the settings and the agent's last report agree on it.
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

// hasOldForm reports whether a run without a signature looks like a run of a host.
func hasOldForm(run event.Run, in translation.Input) bool {
	if in.Answers() {
		interrupted, ok := interruptedRun(in.Resume[0].InterruptID)
		return ok && run.RunID == resumingRunID(interrupted)
	}
	r := in.ForwardedProps.ACP
	return r != nil && (run.RunID == runID(run.ThreadID, r.Connection, r.ID) || r.Unprompted && strings.HasPrefix(string(run.RunID), backgroundPrefix(run.ThreadID)))
}
