package acphost

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// A new process of the agent has lost the settings of a session. Say a client sets the mode "plan", in which the agent changes no
// files, and then the host dies. The next process must be in that mode, too. So this file stores each change in the session's
// record in the cluster, and repeats the settings after a restart.

// storeSettings stores the settings that a message of the agent has changed. If the message is the response to a client's
// request to change a setting, chosen has that request. Only the goroutine that reads from the agent calls storeSettings. So the
// record has the agent's order, and has each change before a client sees it.
func (h *Host) storeSettings(s *session, raw json.RawMessage, chosen ...setting) error {
	reported := translation.SettingsIn(raw)
	if len(chosen) == 0 && reported.Mode == "" && len(reported.Options) == 0 {
		return nil
	}
	for _, c := range chosen {
		s.applyReported(translation.Settings{Mode: c.mode()}) // the agent's response need not repeat the mode
	}
	changes := append(chosen, s.applyReported(reported)...)
	if len(changes) == 0 {
		return nil
	}
	_, err := h.records.change(h.ctx, s, func(r *record) {
		for _, c := range changes {
			// Unsure: the agent has named a mode only in the text of a reply. The stored mode may be outdated then.
			if reported.Unsure && !isCautiousMode(c.mode()) {
				r.forgetMode() // a restarted agent uses its own default
			} else {
				r.choose(c)
			}
		}
	})
	return err
}

// isCautiousMode reports whether a mode may be stored although only the text of a reply has reported it. A model could have made
// that text up, so it must not select a mode in which the agent asks for fewer permissions.
func isCautiousMode(mode string) bool { return mode == "plan" || mode == "default" }

// applyReported updates the mode and the options that clients see when they load the session (s.openResponse). It returns the
// changes for the record: the reported mode, and each option with a new value.
func (s *session) applyReported(reported translation.Settings) []setting {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := translation.SettingsIn(s.openResponse).Options
	s.openResponse = reported.Apply(s.openResponse)
	if s.loading != nil { // the session is being restored, so the record must stay as it is
		return nil
	}
	var changes []setting
	if reported.Mode != "" {
		changes = append(changes, modeSetting(reported.Mode))
	}
	for _, o := range reported.Options {
		i := slices.IndexFunc(before, func(b translation.Option) bool { return b.ID == o.ID })
		if i < 0 || !bytes.Equal(before[i].Value, o.Value) {
			changes = append(changes, optionSetting(o))
		}
	}
	return changes
}

// choose adds a setting to the record as the newest one, and removes the older value of the same setting.
func (r *record) choose(chosen setting) {
	r.Choices = append(slices.DeleteFunc(r.Choices, func(s setting) bool { return s.subject() == chosen.subject() }), chosen)
}

// forgetMode leaves the mode to the agent.
func (r *record) forgetMode() {
	r.Choices = slices.DeleteFunc(r.Choices, func(s setting) bool { return s.mode() != "" })
}

var errModeLost = errors.New("the restarted agent rejected the mode")

// restoreSettings repeats the settings in a process that has just opened the session. It fails only if the agent
// rejects the mode, because the mode decides what the agent may do without a permission.
func (r *sessionRestorer) restoreSettings(ctx context.Context, p *process, s *session, all []setting) (failed error) {
	for _, chosen := range all {
		response, err := p.Call(ctx, chosen.Method, withSession(chosen.Params, s.nativeID()), nil)
		rejection, _ := errors.AsType[*jsonrpc.Error](err)
		switch {
		case err == nil:
			s.applyReported(translation.Settings{Mode: chosen.mode()})
			s.applyReported(translation.SettingsIn(response))
		case rejection == nil:
			// The error is no response of the agent. For example, its process has ended.
			return err
		case chosen.mode() != "" && rejection.Code != jsonrpc.CodeNoMethod:
			// The agent has modes, but rejects this one. The other settings are still repeated.
			failed = fmt.Errorf("%w %q: %s. Set a mode, or send the prompt again to use the agent's own mode", errModeLost, chosen.mode(), rejection.Message)
		default:
			r.log.Warn("the agent rejected an earlier setting of the session", "session", s.id, "method", chosen.Method, "error", err)
		}
	}
	return failed
}
