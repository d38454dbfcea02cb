package scriptedagent

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/internal/rawjson"
)

// The environment of the agent.
const (
	DirVariable = "SCRIPTED_AGENT_DIR" // directory for its sessions and its journal
	CanVariable = "SCRIPTED_AGENT_CAN" // "load" or "resume": how it continues a session; empty: it cannot
)

type agent struct {
	dir  string
	can  string
	conn *jsonrpc.Conn

	mu       sync.Mutex
	sessions map[string]*session
}

// session is what the agent remembers: the texts of its prompts.
type session struct {
	ID     string   `json:"id"`
	Texts  []string `json:"texts"`
	cancel context.CancelFunc
}

// Main runs the agent until its input ends.
func Main() {
	a := &agent{dir: os.Getenv(DirVariable), can: os.Getenv(CanVariable), sessions: map[string]*session{}}
	ready := make(chan struct{})
	in, out := io.Pipe()
	go func() { // the connection is known before the first message is handled
		<-ready
		_, _ = io.Copy(out, os.Stdin)
		out.Close()
	}()
	a.conn = jsonrpc.New(a, os.Stdout, in, io.Discard)
	close(ready)
	a.note("start", fmt.Sprint(os.Getpid()))
	<-a.conn.Done()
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
	f, err := os.OpenFile(filepath.Join(a.dir, "journal"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	if _, err := f.Write(append(line, '\n')); err != nil {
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

// Asked takes requests.
func (a *agent) Asked(method string, params json.RawMessage) func(context.Context) (any, *jsonrpc.Error) {
	return func(ctx context.Context) (any, *jsonrpc.Error) {
		switch method {
		case "initialize":
			capabilities := map[string]any{"loadSession": a.can == "load", "promptCapabilities": map[string]bool{"image": true}}
			if a.can == "resume" {
				capabilities["sessionCapabilities"] = map[string]any{"resume": map[string]any{}}
			}
			return map[string]any{"protocolVersion": 1, "agentCapabilities": capabilities, "authMethods": []any{}}, nil
		case "session/new":
			s := &session{ID: fmt.Sprintf("native-%d-%d", os.Getpid(), len(a.sessions))}
			a.keep(s)
			a.note("new", s.ID)
			defer a.update(s.ID, map[string]any{"sessionUpdate": "available_commands_update", "availableCommands": []any{}})
			return map[string]any{"sessionId": s.ID, "modes": map[string]any{"currentModeId": "ask", "availableModes": []any{}}}, nil
		case "session/load", "session/resume":
			return a.load(method, sessionID(params))
		case "session/set_mode":
			a.note("mode", string(params))
			return map[string]any{}, nil
		case "session/prompt":
			return a.prompt(ctx, params)
		}
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeNoMethod, Message: "no such method: " + method}
	}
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
	if err := os.WriteFile(filepath.Join(a.dir, s.ID+".json"), raw, 0o600); err != nil {
		panic(err)
	}
}

func (a *agent) load(method, id string) (any, *jsonrpc.Error) {
	raw, err := os.ReadFile(filepath.Join(a.dir, filepath.Base(id)+".json"))
	if err != nil {
		return nil, &jsonrpc.Error{Code: -32002, Message: "no such session: " + id}
	}
	s := &session{}
	if err := json.Unmarshal(raw, s); err != nil {
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInternal, Message: err.Error()}
	}
	a.note("load", id)
	a.keep(s)
	if method == "session/load" {
		for _, text := range s.Texts {
			a.update(id, map[string]any{"sessionUpdate": "user_message_chunk", "content": map[string]string{"type": "text", "text": text}})
			a.update(id, map[string]any{"sessionUpdate": "agent_message_chunk", "content": map[string]string{"type": "text", "text": "(history)"}})
		}
	}
	return nil, nil
}

func (a *agent) update(session string, u any) {
	_ = a.conn.Notify("session/update", map[string]any{"sessionId": session, "update": u}) // a host that has ended does not read it
}
