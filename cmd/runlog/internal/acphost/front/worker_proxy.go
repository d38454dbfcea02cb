package front

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

const (
	// maxBody is the largest request. A prompt can contain pictures.
	maxBody = 64 << 20
	// retryPause is the time between two attempts while no worker is running.
	retryPause = 5 * time.Millisecond
	// maxDeaths is how many workers can end during one request, because the request itself may be the cause.
	maxDeaths = 50
)

// Relay is a reverse proxy in front of the current worker, which is the child process that runs the agent. If a worker dies during
// a request, the relay sends the request to the next worker. The relay also keeps the agent's login for later workers.
type Relay struct {
	worker *http.Client
	login  atomic.Pointer[string] // the last LoginHeader of a worker
}

// LoginHeader carries the agent's login from a worker to the relay, and from the relay to all later workers. A client
// logs in only once, and does not notice a new worker.
const LoginHeader = "Runlog-Agent-Login"

// NewRelay returns a relay that uses dial to connect to the worker.
func NewRelay(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *Relay {
	return &Relay{worker: &http.Client{Transport: &http.Transport{DialContext: dial, DisableCompression: true, MaxIdleConnsPerHost: 32}}}
}

// ServeHTTP passes the request to a worker and returns its response.
func (l *Relay) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// This GET is an endless stream of server-sent events. All other responses are buffered.
	if r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/v1/acp/") {
		l.stream(w, r)
		return
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		if errors.As(err, new(*http.MaxBytesError)) {
			respondError(w, body, fmt.Sprintf("the message has more than %d bytes", maxBody))
		}
		return
	}
	for deaths := 0; r.Context().Err() == nil; {
		response, err := l.roundTrip(r, body)
		if err == nil {
			response.write(w)
			return
		}
		// errNoWorker says that the request has reached no worker. After any other error, a worker has died while it had the request.
		if !errors.Is(err, errNoWorker) {
			deaths++
		}
		if deaths > maxDeaths {
			respondError(w, body, "every host process that gets this message ends; see the host's log")
			return
		}
		pause(r.Context())
	}
}

func pause(ctx context.Context) { _ = sleep.For(ctx, retryPause) } // callers check the context

// bufferedResponse is a complete response. A client gets either a complete response or none.
type bufferedResponse struct {
	status int
	header http.Header
	body   []byte
}

func (b *bufferedResponse) write(w http.ResponseWriter) {
	for name, values := range b.header {
		if name != "Connection" && name != "Transfer-Encoding" {
			w.Header()[name] = values
		}
	}
	w.WriteHeader(b.status)
	_, _ = w.Write(b.body) // the client may be gone
}

func (l *Relay) roundTrip(r *http.Request, body []byte) (*bufferedResponse, error) {
	resp, err := l.send(r, body, "")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	whole, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	if login := resp.Header.Get(LoginHeader); login != "" {
		l.login.Store(&login)
		resp.Header.Del(LoginHeader)
	}
	return &bufferedResponse{resp.StatusCode, resp.Header, whole}, nil
}

func (l *Relay) send(r *http.Request, body []byte, lastEventID string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(r.Context(), r.Method, "http://worker"+r.URL.RequestURI(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if kind := r.Header.Get("Content-Type"); kind != "" {
		req.Header.Set("Content-Type", kind)
	}
	if login := l.login.Load(); login != nil {
		req.Header.Set(LoginHeader, *login)
	}
	if lastEventID != "" {
		req.Header.Set("Last-Event-ID", lastEventID)
	}
	return l.worker.Do(req)
}

// respondError sends the error for a JSON-RPC request that no worker can serve. It looks for the request's id in the
// part of the body that was read.
func respondError(w http.ResponseWriter, body []byte, why string) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32603,"message":%q}}`, idOf(body), why)
}

// idOf finds the id in a message that may be incomplete.
func idOf(body []byte) json.RawMessage {
	d := json.NewDecoder(bytes.NewReader(body))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return json.RawMessage("null")
	}
	for d.More() {
		name, err := d.Token()
		var value json.RawMessage
		if err != nil || d.Decode(&value) != nil {
			break
		}
		if name == "id" {
			return value
		}
	}
	return json.RawMessage("null")
}
