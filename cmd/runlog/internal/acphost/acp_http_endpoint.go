package acphost

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/front"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// endpoint is the side of the host that ACP clients talk to.
type endpoint struct {
	*Host
	connections connections
}

// Handler serves ACP clients. It does not check where a request comes from: package front does that.
func (h *Host) Handler() http.Handler { return h.handler }

func (h *endpoint) routes() http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("GET /v1/health", func(w http.ResponseWriter, _ *http.Request) {
		respond(w, json.RawMessage(`{"status":"ok"}`))
	})
	m.HandleFunc("GET /v1/agents", func(w http.ResponseWriter, _ *http.Request) {
		respond(w, slices.Concat([]byte(`{"agents":[`), h.agentDescription(), []byte(`]}`)))
	})
	m.HandleFunc("GET /v1/agents/{agent}", func(w http.ResponseWriter, r *http.Request) {
		if r.PathValue("agent") != h.cfg.Agent {
			http.NotFound(w, r)
			return
		}
		respond(w, h.agentDescription())
	})
	m.HandleFunc("POST /v1/acp/{connection}", h.post)
	m.HandleFunc("GET /v1/acp/{connection}", h.stream)
	m.HandleFunc("DELETE /v1/acp/{connection}", func(w http.ResponseWriter, r *http.Request) {
		h.connections.forget(r.PathValue("connection"))
		w.WriteHeader(http.StatusNoContent)
	})
	// This code runs in a worker process. Its parent relays the requests to it (package front), and keeps the agent's login
	// across restarts of the worker. The parent gets the login in the response to authenticate or logout (see post), and sends
	// it with every request.
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if login, err := base64.StdEncoding.DecodeString(r.Header.Get(front.LoginHeader)); err == nil {
			h.agent.offerLogin(login)
		}
		m.ServeHTTP(w, r)
	})
}

// agentDescription describes the agent in the form that the published client library of this HTTP API expects from a server.
// If a session does not set an option, that library reads it from the description.
func (h *endpoint) agentDescription() []byte {
	return fmt.Appendf(nil, `{"id":%q,"installed":true,"credentialsAvailable":true,"configOptions":[],"capabilities":`+
		`{"textMessages":true,"streamingDeltas":true,"reasoning":true,"toolCalls":true,"toolResults":true,"permissions":true,"sessionLifecycle":true}}`, h.cfg.Agent)
}

func respond(w http.ResponseWriter, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body) // the client may be gone
}

// post handles one JSON-RPC message. The HTTP status is always a success, because the published client stops
// for ever after any other status.
func (h *endpoint) post(w http.ResponseWriter, r *http.Request) {
	m := message{connection: r.PathValue("connection"), agent: r.URL.Query().Get("agent")}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client is gone
	}
	if err := json.Unmarshal(body, &m.Message); err != nil {
		respondRPC(w, jsonrpc.Message{Error: &jsonrpc.Error{Code: jsonrpc.CodeParse, Message: "the body is not one JSON-RPC message: " + err.Error()}})
		return
	}
	var p struct {
		SessionID event.ThreadID `json:"sessionId"`
	}
	_ = json.Unmarshal(m.Params, &p) // on an error, the message has no session
	m.session = p.SessionID
	result, err := h.handle(r.Context(), m)
	if err == nil && (m.Method == "authenticate" || m.Method == "logout") {
		w.Header().Set(front.LoginHeader, base64.StdEncoding.EncodeToString(h.agent.currentLogin()))
	}
	switch {
	case err != nil && !m.IsRequest():
		// A notification or a client's response gets no JSON-RPC response, so its error can only be logged.
		h.log.Warn("a client's message was not carried out", "connection", m.connection, "method", m.Method, "error", err)
		w.WriteHeader(http.StatusAccepted)
	case err != nil:
		respondRPC(w, jsonrpc.Message{ID: m.ID, Error: rpcErrorOf(err)})
	case m.IsRequest() && m.Method != methodPrompt:
		respondRPC(w, jsonrpc.Message{ID: m.ID, Result: result})
	default: // a notification, a client's response, or a prompt, whose response comes through the stream
		w.WriteHeader(http.StatusAccepted)
	}
}

func respondRPC(w http.ResponseWriter, m jsonrpc.Message) {
	body, err := m.MarshalJSON()
	if err != nil {
		body = []byte(`{"jsonrpc":"2.0","id":null,"error":{"code":-32603,"message":"the response cannot be written"}}`)
	}
	respond(w, body)
}

// rpcErrorOf turns an error into a JSON-RPC error. An error from the agent or about the request does not
// change.
func rpcErrorOf(err error) *jsonrpc.Error {
	var rpcErr *jsonrpc.Error
	var refusal event.Refusal
	var problem *client.Problem
	switch {
	case errors.As(err, &rpcErr):
		return rpcErr
	case errors.As(err, &refusal):
		return translation.Failure(jsonrpc.CodeInternal, refusal.Code(), refusal.Error(), nil)
	case errors.As(err, &problem) && problem.Code != "": // without a code, it is a proxy response
		return translation.Failure(jsonrpc.CodeInternal, problem.Code, problem.Error(), nil)
	case errors.Is(err, errStopped):
		return translation.Failure(jsonrpc.CodeInternal, "host_stopping", err.Error(), nil)
	case problem != nil, errors.Is(err, client.ErrUnavailable), errors.Is(err, client.ErrOutcomeUnknown):
		return translation.Failure(jsonrpc.CodeInternal, "unavailable", err.Error(), nil)
	}
	return translation.Failure(jsonrpc.CodeInternal, "agent_unavailable", err.Error(), nil)
}
