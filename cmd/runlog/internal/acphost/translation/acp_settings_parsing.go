package translation

import (
	"bytes"
	"encoding/json"
	"strings"
)

// Settings are the settings of an ACP session, such as its mode, as one message of the agent reports them.
type Settings struct {
	// Mode is the current mode. It is empty if the message does not name it.
	Mode string
	// Unsure means that the mode stands only in the text of a reply, where Gemini CLI reports it. A model can
	// write such a text, too.
	Unsure bool
	// Options are the current values of all options, in the agent's order.
	Options []Option

	list json.RawMessage // the options as the agent has sent them, with all their fields
}

// Option is a configuration option of a session.
type Option struct {
	ID    string          `json:"id"`
	Value json.RawMessage `json:"currentValue"`
}

// SettingsIn returns the settings in an update, or in the response to a request about a session.
func SettingsIn(raw json.RawMessage) Settings {
	var m struct {
		Kind    string   `json:"sessionUpdate"`
		Mode    string   `json:"currentModeId"`
		ModeID  string   `json:"modeId"` // the name in the specification's example
		Options []Option `json:"configOptions"`
		Content struct{ Text string }
	}
	if !bytes.Contains(raw, []byte("mode_update")) && !bytes.Contains(raw, []byte("MODE_UPDATE")) && !bytes.Contains(raw, []byte("configOptions")) {
		return Settings{} // most updates are chunks of text
	}
	_ = json.Unmarshal(raw, &m) // fields of another form report nothing
	switch m.Kind {
	case "agent_message_chunk":
		if mode, ok := strings.CutPrefix(m.Content.Text, "[MODE_UPDATE] "); ok {
			return Settings{Mode: mode, Unsure: true}
		}
	case "current_mode_update":
		if m.Mode == "" {
			m.Mode = m.ModeID
		}
		return Settings{Mode: m.Mode}
	case "config_option_update", "":
		// The kind is empty in the response to a request.
		return Settings{Options: m.Options, list: fieldsOf(raw)["configOptions"]}
	}
	return Settings{}
}

// Apply returns the agent's response to session/new or session/load with these settings as the current ones.
func (s Settings) Apply(response json.RawMessage) json.RawMessage {
	if modes := fieldsOf(response)["modes"]; s.Mode != "" && !absent(modes) {
		response = withField(response, "modes", withField(modes, "currentModeId", encode(s.Mode)))
	}
	if len(s.Options) > 0 {
		response = withField(response, "configOptions", s.list)
	}
	return response
}
