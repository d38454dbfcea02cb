package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// agent manages the process of the coding agent, which speaks ACP (the Agent Client Protocol) over its standard input and output.
// It starts a process whenever a caller needs the agent and none is running.
type agent struct {
	cfg     *Config
	handler jsonrpc.Handler
	log     *slog.Logger
	ctx     context.Context // the host's context

	starting chan struct{} // holds a token while nobody starts a process

	mu       sync.Mutex
	current  *process
	closed   bool
	startErr error // of the last start; nil: it succeeded
	failedAt time.Time
	login    json.RawMessage // the parameters of the last authenticate, or loggedOut; nil: none is known
}

// process is one process of the agent.
type process struct {
	*jsonrpc.Conn
	capabilities translation.Capabilities
	loggedIn     bool   // it has got the login; guarded by agent.mu
	closeInput   func() // closes its input, which asks it to end
	kill         func()
	exited       chan struct{} // closed when the process and everything that it started have ended
	exit         string        // how it has ended; set before exited is closed
}

// initializeParams tells the agent to use its own files: the host offers neither fs nor terminal.
var initializeParams = json.RawMessage(`{"protocolVersion":1,"clientCapabilities":{"fs":{"readTextFile":false,"writeTextFile":false},"terminal":false},"clientInfo":{"name":"runlog","version":"1"}}`)

var errStopped = errors.New("the host is stopping")

// startTimeout is how long the agent can take to start. Some agents are downloaded first.
const startTimeout = 5 * time.Minute

// slowStart is how long the agent can take to start before the log has a warning.
const slowStart = 10 * time.Second

// exitTimeout is how long an agent can take to end after its input was closed.
const exitTimeout = 2 * time.Second

func newAgent(ctx context.Context, cfg *Config, h jsonrpc.Handler) *agent {
	a := &agent{ctx: ctx, cfg: cfg, handler: h, log: cfg.Logger, starting: make(chan struct{}, 1)}
	a.starting <- struct{}{}
	return a
}

// ensureRunning returns the agent's process. It starts one if none is running. If the start fails, all callers that waited for it get the
// same error.
func (a *agent) ensureRunning(ctx context.Context) (*process, error) {
	began := time.Now()
	select {
	case <-a.starting:
		defer func() { a.starting <- struct{}{} }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	a.mu.Lock()
	p, closed, startErr, failedAt := a.current, a.closed, a.startErr, a.failedAt
	a.mu.Unlock()
	if closed {
		return nil, errStopped
	}
	// Another caller's start has failed while this caller waited for the token. Share that error instead of starting again.
	if startErr != nil && failedAt.After(began) {
		return nil, startErr
	}
	if p != nil {
		select {
		case <-p.Done():
			// The connection to the process has ended. Wait for the end of all that it has started, and then start a new process.
			<-p.exited // its tools must not run at the same time as those of the next process
		default:
			a.repeatLogin(p) // sends the last login, unless the process has got it
			return p, nil
		}
	}
	p, err := a.start()
	if err != nil {
		err = fmt.Errorf("start the agent: %w", err)
	} else {
		a.repeatLogin(p)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// The result is stored also after a success, which clears startErr.
	if a.startErr, a.failedAt = err, time.Now(); err != nil {
		return nil, err
	}
	if a.closed {
		p.kill()
		return nil, errStopped
	}
	a.current = p
	return p, nil
}

// running returns the current process, or nil if there is none.
func (a *agent) running() *process {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current == nil || a.current.Err() != nil {
		return nil
	}
	return a.current
}

// start starts a process. It continues even if the client disconnects.
func (a *agent) start() (*process, error) {
	ctx, done := context.WithTimeoutCause(a.ctx, startTimeout, fmt.Errorf("it did not respond within %s", startTimeout))
	defer done()
	started, err := a.cfg.Launch()
	if err != nil {
		return nil, err
	}
	p := a.attach(started)
	warning := time.AfterFunc(slowStart, func() {
		a.log.Warn("the agent does not respond yet. Does its command speak ACP over its standard input and output?", "pid", started.PID)
	})
	initialized, err := p.Call(ctx, "initialize", initializeParams, nil)
	warning.Stop()
	if err == nil {
		p.capabilities, err = translation.CapabilitiesOf(initialized)
	}
	if err != nil {
		p.kill()
		<-p.exited // wait for Config.Sweep, which would also kill the next process
		if errors.Is(err, jsonrpc.ErrClosed) {
			err = fmt.Errorf("it ended (%s) before it responded. Does its command speak ACP over its standard input and output? %w", p.exit, err)
		} else if errors.As(err, new(*jsonrpc.Error)) {
			err = fmt.Errorf("it has rejected initialize. Does its command speak ACP? %w", err)
		}
		return nil, err
	}
	a.log.Info("the agent runs", "pid", started.PID)
	return p, nil
}

// attach connects to an agent that has started, and watches for its end.
func (a *agent) attach(started Instance) *process {
	p := &process{Conn: jsonrpc.New(a.handler, started.Input, started.Output, a.cfg.AgentLog), exited: make(chan struct{})}
	p.closeInput = func() { started.Input.Close() }
	p.kill = func() {
		started.Kill()
		p.closeInput()
	}
	// An agent that closes its output cannot send anything any more. If it does not exit by itself, it is killed.
	go func() {
		<-p.Done()
		time.AfterFunc(exitTimeout, p.kill)
	}()
	// When the process has ended, kill what it has left behind (Sweep), and give the connection time to read the last messages.
	go func() {
		defer close(p.exited)
		exit, err := started.Wait()
		p.exit = exit
		a.cfg.Sweep()
		select {
		case <-p.Done():
		case <-time.After(exitTimeout):
		}
		started.Output.Close()
		<-p.Done()
		a.log.Info("the agent ended", "pid", started.PID, "exit", exit, "error", err)
	}()
	return p
}

// close stops the agent. It is not started again. An idle agent has time to save its sessions. One that works on a prompt is
// killed, because another host may continue the prompt already.
func (a *agent) close(idle bool) {
	a.mu.Lock()
	p := a.current
	a.closed = true
	a.mu.Unlock()
	if p == nil {
		return
	}
	if idle {
		p.closeInput()
		select {
		case <-p.exited:
		case <-time.After(exitTimeout):
		}
	}
	p.kill()
	<-p.exited
}
