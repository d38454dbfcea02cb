package scriptedagent

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/rawjson"
)

type agent struct {
	dir    string
	traits []string
	conn   *jsonrpc.Conn
	pid    int
	exit   func(status int) // ends the agent

	disk   sync.Mutex // held while a file is written
	killed bool       // no file is written any more

	mu       sync.Mutex
	sessions map[string]*session
	made     int // number of new sessions
	loggedIn bool
}

func (a *agent) has(trait string) bool { return slices.Contains(a.traits, trait) }

// session is what the agent remembers: the texts of its prompts.
type session struct {
	ID     string   `json:"id"`
	Texts  []string `json:"texts"`
	cancel context.CancelFunc
}

// Journal returns the lines that the agents in a directory have written. They show what the agents were asked
// to do, in order.
func Journal(dir string) ([]string, error) {
	b, err := os.ReadFile(filepath.Join(dir, "journal"))
	if os.IsNotExist(err) {
		return nil, nil
	}
	var lines []string
	for d := json.NewDecoder(bytes.NewReader(b)); d.More(); {
		var line string
		if err := d.Decode(&line); err != nil {
			return lines, err
		}
		lines = append(lines, line)
	}
	return lines, err
}

// note writes a line to the journal.
func (a *agent) note(what, text string) {
	line, err := rawjson.Marshal(what + " " + text)
	if err != nil {
		panic(err)
	}
	a.write("journal", os.O_APPEND, append(line, '\n'))
}

// write writes to a file in the agent's directory, unless the agent is dead.
func (a *agent) write(name string, flag int, data []byte) {
	a.disk.Lock()
	defer a.disk.Unlock()
	if a.killed {
		return
	}
	f, err := os.OpenFile(filepath.Join(a.dir, name), flag|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	if _, err := f.Write(data); err != nil {
		panic(err)
	}
}

// Notified takes session/cancel.
func (a *agent) Notified(method string, params json.RawMessage) {
	if method != "session/cancel" {
		return
	}
	a.note("cancel", "")
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.sessions[sessionID(params)]; s != nil && s.cancel != nil {
		s.cancel()
	}
}

// HandleRequest takes requests.
func (a *agent) HandleRequest(method string, params json.RawMessage) func(context.Context) (any, *jsonrpc.Error) {
	return func(ctx context.Context) (any, *jsonrpc.Error) {
		a.mu.Lock()
		a.loggedIn = method == "authenticate" || a.loggedIn && method != "logout"
		stranger := a.has("login") && !a.loggedIn
		a.mu.Unlock()
		if stranger && strings.HasPrefix(method, "session/") {
			return nil, &jsonrpc.Error{Code: -32000, Message: "Authentication required"}
		}
		switch method {
		case "initialize":
			return a.initialize(), nil
		case "authenticate", "logout":
			a.note(method, string(params))
			return map[string]any{}, nil
		case "session/new":
			return a.create(params), nil
		case "session/load", "session/resume":
			return a.load(method, params)
		case "session/close":
			a.note("close", sessionID(params))
			a.mu.Lock()
			defer a.mu.Unlock()
			delete(a.sessions, sessionID(params))
			return map[string]any{}, nil
		case "session/set_mode", "session/set_config_option":
			return a.set(params)
		case "session/prompt":
			return a.prompt(ctx, params)
		}
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeNoMethod, Message: "no such method: " + method}
	}
}

func (a *agent) initialize() any {
	sessions := map[string]any{"close": struct{}{}, "list": struct{}{}, "fork": struct{}{}}
	if a.has("resume") {
		sessions["resume"] = struct{}{}
	}
	version := 1
	if a.has("version2") {
		version = 2
	}
	capabilities := map[string]any{"loadSession": a.has("load"), "promptCapabilities": map[string]bool{"image": true}, "sessionCapabilities": sessions}
	return map[string]any{"protocolVersion": version, "agentCapabilities": capabilities, "authMethods": []any{}}
}

var modes = map[string]any{"currentModeId": "ask", "availableModes": []any{}}

func (a *agent) create(params json.RawMessage) any {
	a.mu.Lock()
	a.made++
	s := &session{ID: fmt.Sprintf("native-%d-%d", a.pid, a.made)}
	a.mu.Unlock()
	a.keep(s)
	a.note("new", s.ID)
	a.note("params", string(params))
	a.update(s.ID, map[string]any{"sessionUpdate": "available_commands_update", "availableCommands": []any{}})
	return map[string]any{"sessionId": s.ID, "modes": modes}
}

// set changes a mode or an option.
func (a *agent) set(params json.RawMessage) (any, *jsonrpc.Error) {
	var p struct{ SessionID, ModeID, ConfigID, Value string }
	_ = json.Unmarshal(params, &p) // the setting is then empty
	if a.has("modeless") {
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "no such mode"}
	}
	a.note("set", cmp.Or(p.ConfigID, "mode")+"="+p.ModeID+p.Value)
	if a.has("talkative") {
		a.say(p.SessionID, "agent_message_chunk", "(setting changed)")
	}
	return map[string]any{}, nil
}

func (a *agent) say(session, kind, text string) {
	a.update(session, map[string]any{"sessionUpdate": kind, "content": map[string]string{"type": "text", "text": text}})
}

func sessionID(params json.RawMessage) string {
	var p struct{ SessionID string }
	_ = json.Unmarshal(params, &p) // the id is then empty
	return p.SessionID
}

func (a *agent) keep(s *session) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sessions[s.ID] = s
	raw, err := rawjson.Marshal(s)
	if err != nil {
		panic(err)
	}
	a.write(s.ID+".json", os.O_TRUNC, raw)
}

func (a *agent) load(method string, params json.RawMessage) (any, *jsonrpc.Error) {
	s := &session{ID: sessionID(params)}
	raw, err := os.ReadFile(filepath.Join(a.dir, filepath.Base(s.ID)+".json"))
	if err == nil {
		err = json.Unmarshal(raw, s)
	}
	if err != nil && !a.has("careless") {
		return nil, &jsonrpc.Error{Code: -32002, Message: "no such session: " + s.ID}
	}
	a.note("load", s.ID)
	a.note("params", string(params))
	a.keep(s)
	texts := slices.Clone(s.Texts)
	replay := func() {
		for _, text := range texts {
			a.say(s.ID, "user_message_chunk", text)
			a.say(s.ID, "agent_message_chunk", "(history)")
		}
	}
	switch {
	case method == "session/resume":
	case a.has("hasty"):
		time.AfterFunc(20*time.Millisecond, replay)
	default:
		replay()
	}
	return map[string]any{"modes": modes}, nil
}

func (a *agent) update(session string, u any) {
	_ = a.conn.Notify("session/update", map[string]any{"sessionId": session, "update": u}) // a host that has ended does not read it
}
