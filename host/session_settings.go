package host

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/host/translation"
)

// A new process of the agent has lost the settings of a session, such as its mode. This file stores each change in the
// session's record, and repeats the settings after a restart. The record is what the cluster stores so that any host can open the
// session again.

const (
	methodSetMode   = "session/set_mode"
	methodSetOption = "session/set_config_option"
)

// setting is a request that changes a setting of the session. Its parameters have no sessionId.
type setting struct {
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
}

func modeSetting(mode string) setting {
	return setting{methodSetMode, encode(map[string]string{"modeId": mode})}
}

func optionSetting(o translation.Option) setting {
	return setting{methodSetOption, encode(map[string]any{"configId": o.ID, "value": o.Value})}
}

func (s setting) param(name string) (text string) {
	_ = json.Unmarshal(fieldsOf(s.Params)[name], &text) // other values have no text
	return text
}

// mode returns the mode that the request sets, or "" if it sets something else. ACP has two requests for the mode.
func (s setting) mode() string {
	switch {
	case s.Method == methodSetMode:
		return s.param("modeId")
	case s.Method == methodSetOption && s.param("configId") == "mode":
		return s.param("value")
	}
	return ""
}

// subject returns the same text for requests that change the same setting.
func (s setting) subject() string {
	if s.mode() != "" {
		return methodSetMode
	}
	return s.Method + " " + s.param("configId")
}

// choose adds a setting to the record as the newest one, and removes the older value of the same setting.
func (r *record) choose(chosen setting) {
	r.Choices = append(slices.DeleteFunc(r.Choices, func(s setting) bool { return s.subject() == chosen.subject() }), chosen)
}

// forgetMode leaves the mode to the agent.
func (r *record) forgetMode() {
	r.Choices = slices.DeleteFunc(r.Choices, func(s setting) bool { return s.mode() != "" })
}

// applyReported updates s.openResponse, which has the session's current mode and options, with the settings that the agent reports.
// It returns the changes for the record: a setting for the reported mode, and one for each option with a new value. While the
// host restores the session in the agent (s.loading is set), it returns none.
func (s *session) applyReported(reported translation.Settings) []setting {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := translation.SettingsIn(s.openResponse).Options
	s.openResponse = reported.Apply(s.openResponse)
	if s.loading != nil {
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

// storeSettings stores the settings that a message of the agent has changed. If the message is the response to a client's
// request to change a setting, chosen has that request, which is stored first. Only the goroutine that reads from the agent calls
// storeSettings. So the record has the agent's order, and has each change before a client sees it.
func (h *Host) storeSettings(s *session, raw json.RawMessage, chosen ...setting) error {
	reported := translation.SettingsIn(raw)
	if len(chosen) == 0 && reported.Mode == "" && len(reported.Options) == 0 {
		return nil
	}
	// Put the chosen mode into s.openResponse, which clients see when they load the session. applyReported would return it as a
	// change, but changes begins with chosen anyway.
	for _, c := range chosen {
		s.applyReported(translation.Settings{Mode: c.mode()})
	}
	changes := append(chosen, s.applyReported(reported)...)
	if len(changes) == 0 {
		return nil
	}
	_, err := h.records.change(h.ctx, s, func(r *record) {
		for _, c := range changes {
			// Unsure says that the agent has named the mode only in the text of a reply, which a model can make up. Such a report
			// has no options. A mode that is not cautious is then not stored, and the stored one may be outdated.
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

var errModeLost = errors.New("the restarted agent rejected the mode")
