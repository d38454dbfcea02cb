package acphost_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/internal/test/await"
)

// actor is an ACP client with one connection. Its stream can continue on another host.
type actor struct {
	*stage
	id      string
	session event.ThreadID
	next    int

	mu        sync.Mutex
	changed   chan struct{}
	url       string
	stopped   context.CancelFunc // ends the current stream
	last      string             // Last-Event-ID
	updates   []json.RawMessage
	requests  []jsonrpc.Message
	responses map[string]jsonrpc.Message
}

// actor connects a client to a host and creates a session.
func (s *stage) actor(id string, at *theatre) *actor {
	s.t.Helper()
	return s.visitor(id, at).create(`{"cwd":"/tmp","mcpServers":[]}`)
}

// create creates the client's session, and waits for the agent's list of commands, which comes without a prompt.
func (a *actor) create(params string) *actor {
	s := a.stage
	s.t.Helper()
	response := a.call("session/new", params)
	var made struct{ SessionID event.ThreadID }
	if err := json.Unmarshal(response.Result, &made); err != nil || made.SessionID == "" {
		s.t.Fatalf("session/new: %+v, %v", response, err)
	}
	a.session = made.SessionID
	a.until("the commands", func() bool { return len(a.updates) > 0 })
	return a
}

// visitor connects a client that has no session yet.
func (s *stage) visitor(id string, at *theatre) *actor {
	a := &actor{stage: s, id: id, changed: make(chan struct{}), responses: map[string]jsonrpc.Message{}}
	a.visit(at)
	a.call("initialize", `{"protocolVersion":1}`)
	return a
}

// visit continues the stream on another host, as package front does after a worker was replaced.
func (a *actor) visit(at *theatre) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stopped != nil {
		a.stopped()
	}
	a.url = at.url
	ctx, stop := context.WithCancel(a.ctx)
	a.stopped = stop
	go a.listen(ctx, at.url)
}

func (a *actor) listen(ctx context.Context, url string) {
	for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/acp/"+a.id, nil)
		if err != nil {
			panic(err)
		}
		a.mu.Lock()
		r.Header.Set("Last-Event-ID", a.last)
		a.mu.Unlock()
		resp, err := a.toHosts.Do(r)
		if err != nil {
			continue
		}
		id, data, lines := "", "", bufio.NewScanner(resp.Body)
		lines.Buffer(nil, 4<<20)
		for lines.Scan() {
			if v, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
				id = v
			}
			if v, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				data = v
			}
			if lines.Text() == "" && data != "" { // without this line, the connection was cut inside the event
				a.hear(ctx, id, []byte(data))
				data = ""
			}
		}
		resp.Body.Close()
	}
}

func (a *actor) hear(ctx context.Context, id string, data []byte) {
	var m jsonrpc.Message
	if err := json.Unmarshal(data, &m); err != nil {
		panic(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() != nil {
		return // the client has moved to another host
	}
	a.last = id
	switch {
	case m.IsRequest():
		a.requests = append(a.requests, m)
	case m.IsResponse():
		a.responses[string(m.ID)] = m
	case m.Method != "":
		var p struct{ Update json.RawMessage }
		if err := json.Unmarshal(m.Params, &p); err != nil {
			panic(err)
		}
		a.updates = append(a.updates, p.Update)
	}
	close(a.changed)
	a.changed = make(chan struct{})
}

// post sends a message and returns the response in its body, if there is one.
func (a *actor) post(m jsonrpc.Message) *jsonrpc.Message {
	a.t.Helper()
	body, err := m.MarshalJSON()
	if err != nil {
		a.t.Fatal(err)
	}
	a.mu.Lock()
	url := a.url
	a.mu.Unlock()
	r, err := http.NewRequestWithContext(a.ctx, http.MethodPost, url+"/v1/acp/"+a.id+"?agent=mock", bytes.NewReader(body))
	if err != nil {
		a.t.Fatal(err)
	}
	resp, err := a.toHosts.Do(r)
	if err != nil {
		a.t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusAccepted {
		return nil
	}
	var response jsonrpc.Message
	if err := json.NewDecoder(resp.Body).Decode(&response); err != nil || resp.StatusCode != http.StatusOK {
		a.t.Fatalf("%s: status %d, %v", m.Method, resp.StatusCode, err)
	}
	return &response
}

// call sends a request whose response is in the body.
func (a *actor) call(method, params string) jsonrpc.Message {
	a.t.Helper()
	a.next++
	response := a.post(jsonrpc.Message{ID: fmt.Appendf(nil, "%d", a.next), Method: method, Params: json.RawMessage(params)})
	if response == nil {
		a.t.Fatalf("%s has no response", method)
	}
	return *response
}

// prompt sends a prompt and returns its id.
func (a *actor) prompt(text string) string {
	a.t.Helper()
	a.next++
	id := fmt.Sprint(a.next)
	a.promptAs(id, text)
	return id
}

func (a *actor) promptAs(id, text string) {
	a.t.Helper()
	params, err := rawjson.Marshal(map[string]any{"sessionId": a.session, "prompt": []any{map[string]string{"type": "text", "text": text}}})
	if err != nil {
		a.t.Fatal(err)
	}
	if refused := a.post(jsonrpc.Message{ID: json.RawMessage(id), Method: "session/prompt", Params: params}); refused != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.responses[id] = *refused
	}
}

// until waits until the stream has made a condition true.
func (a *actor) until(what string, so func() bool) {
	a.t.Helper()
	for {
		a.mu.Lock()
		done, changed := so(), a.changed
		a.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-a.ctx.Done():
			a.t.Fatalf("%s: not within %s; heard %s", what, await.Limit, a.updates)
		}
	}
}

// response waits for the response to a prompt. It returns the stop reason, or the code of the error.
func (a *actor) response(id string) string {
	a.t.Helper()
	var m jsonrpc.Message
	a.until("the response to "+id, func() bool {
		_, ok := a.responses[id]
		m = a.responses[id]
		return ok
	})
	if m.Error != nil {
		var data struct{ Code string }
		if err := json.Unmarshal(m.Error.Data, &data); err != nil || !strings.Contains(m.Error.Message, data.Code) {
			a.t.Errorf("the error %+v does not say its code", m.Error)
		}
		a.t.Log(m.Error)
		return data.Code
	}
	var r struct{ StopReason string }
	if err := json.Unmarshal(m.Result, &r); err != nil {
		a.t.Fatal(err)
	}
	return r.StopReason
}

// ask sends a prompt and waits for its response.
func (a *actor) ask(text string) string {
	a.t.Helper()
	return a.response(a.prompt(text))
}

// replyTexts returns the texts of the replies since the last call.
func (a *actor) replyTexts() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []string
	for _, u := range a.updates {
		all = append(all, inShort(u))
	}
	a.updates = nil
	return strings.Join(all, "|")
}

// inShort returns the text of an update, or its kind with the status of the call.
func inShort(update json.RawMessage) string {
	var u struct {
		SessionUpdate string
		Status        string
		Content       json.RawMessage
	}
	if err := json.Unmarshal(update, &u); err != nil {
		panic(err)
	}
	var text struct{ Text string }
	if json.Unmarshal(u.Content, &text) == nil && text.Text != "" {
		return text.Text
	}
	return strings.TrimSpace(u.SessionUpdate + " " + u.Status)
}

// restart kills a host and starts the next one.
func (a *actor) restart(dead *theatre, adjust ...func(*setup)) *theatre {
	dead.stop()
	next := a.host(adjust...)
	a.visit(next)
	return next
}

// request calls a method for the client's session. more has further fields of the parameters.
func (a *actor) request(method, more string) jsonrpc.Message {
	a.t.Helper()
	if more != "" {
		more = "," + more
	}
	return a.call(method, `{"sessionId":"`+string(a.session)+`"`+more+`}`)
}

func (a *actor) stop() {
	a.post(jsonrpc.Message{Method: "session/cancel", Params: json.RawMessage(`{"sessionId":"` + string(a.session) + `"}`)})
}

// awaitInterrupt waits for the next permission request and returns the id of its interrupt.
func (a *actor) awaitInterrupt() (interrupt string) {
	a.t.Helper()
	a.until("a question", func() bool {
		return len(a.requests) > 0 && json.Unmarshal(a.requests[0].ID, &interrupt) == nil
	})
	return interrupt
}

func (a *actor) thread() client.Thread {
	a.t.Helper()
	thread, err := a.Thread(a.ctx, a.session, client.ThreadQuery{Linearizable: true})
	if err != nil {
		a.t.Fatal(err)
	}
	return thread
}

// transcript returns the session's messages in short.
func (a *actor) transcript() string {
	var all []string
	for _, m := range a.thread().Messages {
		text := m.Text()
		for _, c := range m.ToolCalls {
			text += c.Function.Name + c.Function.Arguments
		}
		all = append(all, text)
	}
	return strings.Join(all, "|")
}

// otherClientsRun creates a run in the session as another client, and returns its id.
func (a *actor) otherClientsRun(n client.NewRun, input string) event.RunID {
	a.t.Helper()
	n.ThreadID, n.Input = a.session, json.RawMessage(input)
	run, err := a.CreateRun(a.ctx, n)
	if err != nil {
		a.t.Fatal(err)
	}
	return run.RunID
}
