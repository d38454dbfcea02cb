package acphost

import (
	"encoding/json"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
)

// The record of a session stores each setting as the ACP request that makes it, so that a host can send it again. For example:
//
//	{"method":"session/set_mode","params":{"modeId":"plan"}}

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

// param returns a parameter that is a string, or "".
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
