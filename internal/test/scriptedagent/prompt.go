package scriptedagent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/rawjson"
)

// prompt does what the last text of a prompt says.
func (a *agent) prompt(ctx context.Context, params json.RawMessage) (any, *jsonrpc.Error) {
	var p struct{ Prompt []struct{ Text string } }
	if err := json.Unmarshal(params, &p); err != nil || len(p.Prompt) == 0 {
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "no prompt"}
	}
	a.mu.Lock()
	s := a.sessions[sessionID(params)]
	a.mu.Unlock()
	if s == nil {
		return nil, &jsonrpc.Error{Code: -32002, Message: "no such session"}
	}
	for _, b := range p.Prompt {
		s.Texts = append(s.Texts, b.Text)
	}
	a.keep(s)
	for _, b := range p.Prompt {
		a.note("prompt", b.Text)
	}
	ended := ctx.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.mu.Lock()
	s.cancel = cancel
	a.mu.Unlock()
	t := &turn{agent: a, session: s, ctx: ctx, ended: ended}
	for step := range strings.SplitSeq(p.Prompt[len(p.Prompt)-1].Text, ";") {
		what, arg, _ := strings.Cut(strings.TrimSpace(step), " ")
		if failed := t.step(what, arg); failed != nil {
			return nil, failed
		}
		if ctx.Err() != nil && t.onCancel == "error" {
			return nil, &jsonrpc.Error{Code: jsonrpc.CodeInternal, Message: "aborted"}
		}
		if ctx.Err() != nil {
			return map[string]string{"stopReason": cmp.Or(t.onCancel, "cancelled")}, nil
		}
	}
	return map[string]any{"stopReason": "end_turn", "usage": map[string]int{"inputTokens": 3, "outputTokens": 5, "totalTokens": 8}}, nil
}

type turn struct {
	agent    *agent
	session  *session
	ctx      context.Context
	ended    <-chan struct{} // closed when the agent ends
	calls    int
	onCancel string // the stop reason after a cancel, or "error"
}

func (t *turn) say(kind, text string) { t.agent.say(t.session.ID, kind, text) }

func (t *turn) update(u any) { t.agent.update(t.session.ID, u) }

func (t *turn) step(what, arg string) *jsonrpc.Error {
	switch what {
	case "say":
		t.say("agent_message_chunk", arg)
	case "think":
		t.say("agent_thought_chunk", arg)
	case "many":
		for i := range number(arg) {
			t.say("agent_message_chunk", fmt.Sprintf("%d ", i))
		}
	case "tool":
		id := t.call(arg)
		t.update(map[string]any{"sessionUpdate": "tool_call_update", "toolCallId": id, "status": "completed", "rawOutput": map[string]string{"output": arg + " done"}})
	case "stuck":
		t.call(arg)
		<-t.ctx.Done()
	case "deaf":
		<-t.ended
	case "ask":
		t.ask(arg)
	case "approve":
		t.approve(arg)
	case "withdraw":
		_ = t.agent.conn.Notify(jsonrpc.MethodCancel, map[string]int{"requestId": 1}) // a host that has ended does not read it
	case "send":
		t.update(json.RawMessage(arg))
	case "when":
		go t.when(arg)
	case "oncancel":
		t.onCancel = arg
	case "plan":
		t.update(map[string]any{"sessionUpdate": "plan", "entries": []any{map[string]string{"content": "look", "priority": "high", "status": "pending"}}})
	case "recall":
		texts, err := rawjson.Marshal(t.session.Texts)
		if err != nil {
			panic(err)
		}
		t.say("agent_message_chunk", string(texts))
	case "sleep":
		select {
		case <-time.After(time.Duration(number(arg)) * time.Millisecond):
		case <-t.ctx.Done():
		}
	case "forget":
		t.session.Texts = t.session.Texts[:len(t.session.Texts)-1]
		t.agent.keep(t.session)
		t.agent.note("forgot", arg)
		return t.step("sleep", arg)
	case "orphan":
		t.orphan(number(arg))
	case "fail":
		return &jsonrpc.Error{Code: -32000, Message: "please log in", Data: json.RawMessage(`{"where":"here"}`)}
	case "die":
		t.agent.exit(3)
	default:
		t.say("agent_message_chunk", "ok")
	}
	return nil
}

func number(arg string) int {
	n, err := strconv.Atoi(arg)
	if err != nil {
		panic(err)
	}
	return n
}

// call starts a tool call like opencode, which sends the input only with the status in_progress.
func (t *turn) call(name string) string {
	t.calls++
	id := fmt.Sprintf("call-%d-%d", len(t.session.Texts), t.calls)
	t.agent.note("call", name)
	t.update(map[string]any{"sessionUpdate": "tool_call", "toolCallId": id, "title": name, "kind": "execute", "status": "pending", "rawInput": map[string]any{}})
	t.update(map[string]any{"sessionUpdate": "tool_call_update", "toolCallId": id, "status": "in_progress", "rawInput": map[string]string{"command": name}})
	return id
}

// when does a step as soon as a file exists in the agent's directory, also after the turn.
func (t *turn) when(arg string) {
	file, step, _ := strings.Cut(arg, " ")
	for os.Remove(filepath.Join(t.agent.dir, file)) != nil {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-t.agent.conn.Done():
			return
		}
	}
	what, arg, _ := strings.Cut(step, " ")
	t.step(what, arg)
}

// approve asks for a command like Claude Code, which sends the input later and never the status in_progress.
func (t *turn) approve(command string) {
	t.update(map[string]any{"sessionUpdate": "tool_call", "toolCallId": "approve", "name": "Bash", "title": "Terminal", "status": "pending", "rawInput": map[string]any{}})
	t.update(map[string]any{"sessionUpdate": "tool_call_update", "toolCallId": "approve", "title": command, "rawInput": map[string]string{"command": command}})
	if strings.Contains(t.requestPermission(map[string]any{"toolCallId": "approve"}), `"yes"`) {
		t.agent.note("call", command)
		<-t.ctx.Done()
	}
}

// requestPermission asks for a permission and returns the decision.
func (t *turn) requestPermission(call map[string]any) string {
	raw, err := t.agent.conn.Call(context.Background(), "session/request_permission", map[string]any{
		"sessionId": t.session.ID,
		"toolCall":  call,
		"options": []any{
			map[string]string{"optionId": "yes", "name": "Yes", "kind": "allow_once"},
			map[string]string{"optionId": "no", "name": "No", "kind": "reject_once"},
		},
	}, nil)
	if err != nil {
		return err.Error()
	}
	t.agent.note("answer", string(raw))
	return string(raw)
}

func (t *turn) ask(arg string) {
	ask := func(title string) <-chan string {
		decision := make(chan string, 1)
		go func() {
			decision <- t.requestPermission(map[string]any{"toolCallId": "ask-" + title, "title": title, "status": "pending"})
		}()
		return decision
	}
	decisions := []<-chan string{ask("first")}
	if arg == "twice" {
		decisions = append(decisions, ask("second"))
	}
	for _, decision := range decisions {
		t.say("agent_message_chunk", <-decision)
	}
}

// orphan starts a background job in its own session, and writes its process id to the journal.
func (t *turn) orphan(ms int) {
	shell := exec.Command("sh", "-c", fmt.Sprintf("sleep %d.%03d >/dev/null 2>&1 & echo $!", ms/1000, ms%1000))
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pid, err := shell.Output()
	if err != nil {
		panic(err)
	}
	t.agent.note("orphan", strings.TrimSpace(string(pid)))
}
