package acphost

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// Host runs one agent for all its sessions. Create it with [New] and serve its [Host.Handler].
//
// A session is a conversation of ACP (the Agent Client Protocol), and a turn is the agent's work on one prompt.
type Host struct {
	cfg Config
	log *slog.Logger
	ctx context.Context // the host's own context: leases are renewed and runs are written until it ends
	end context.CancelCauseFunc

	agent        *agent
	sessions     *sessions
	records      *records // reads and writes what the cluster stores about each session
	restorer     sessionRestorer
	handler      http.Handler
	activeRuns   activeRuns
	runningTurns atomic.Int64  // number of running turns
	unstuckTurns atomic.Int64  // running turns, except those whose agent ignores a stop. Such an agent is killed only at 0
	stopping     atomic.Bool   // true: nothing new begins
	cycle        atomic.Uint64 // the last new run's epoch / [event.EpochsPerCycle]; used to guess the next run's first epoch

	spawning sync.Mutex // held while a task is added
	tasks    sync.WaitGroup
}

// New checks cfg, starts the agent, and begins to look for runs to continue. The caller must close the host.
func New(cfg Config) (*Host, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	h := &Host{cfg: cfg, log: cfg.Logger, sessions: newSessions(cfg.Prefix, InWorkspace(cfg.Agent, cfg.Workspace))}
	h.ctx, h.end = context.WithCancelCause(context.Background())
	h.agent = newAgent(h.ctx, &h.cfg, h)
	h.records = &records{client: cfg.Client, log: h.log}
	h.restorer = sessionRestorer{client: cfg.Client, name: cfg.Name, log: h.log, agent: h.agent, sessions: h.sessions, records: h.records}
	h.handler = (&endpoint{Host: h}).routes()
	// In the background, take over the runs that have no host, and convert the records of older sessions to the encrypted form.
	h.tasks.Go(runWatcher{h}.followChanges)
	h.tasks.Go(runWatcher{h}.listPeriodically)
	h.tasks.Go(h.upgradeSessions)
	h.tasks.Go(func() { // so that the first client need not wait for the agent
		if _, err := h.agent.ensureRunning(h.ctx); err != nil && h.ctx.Err() == nil {
			h.log.Error("the agent does not start; the next request tries again", "error", err)
		}
	})
	return h, nil
}

// spawn starts a task that [Host.Close] waits for. After Close it does nothing.
func (h *Host) spawn(do func()) {
	h.spawning.Lock()
	defer h.spawning.Unlock()
	if h.ctx.Err() == nil {
		h.tasks.Go(do)
	}
}

// Drain accepts no more prompts, and waits for the running turns until ctx ends. Then it releases the
// unfinished runs, so that the next host can continue them at once.
func (h *Host) Drain(ctx context.Context) {
	h.stopping.Store(true)
	if n := len(h.activeRuns.held()); n > 0 {
		until, _ := ctx.Deadline()
		h.log.Info("the host stops when its prompts have ended. Prompts that take too long continue on the next host", "prompts", n, "within", time.Until(until).Round(time.Second))
	}
	for len(h.activeRuns.held()) > 0 && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
	release, done := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer done()
	var all sync.WaitGroup
	for _, run := range h.activeRuns.held() {
		all.Go(func() {
			if err := run.release(release, nil); err != nil {
				h.log.Warn("a run was not released; the next host waits for its lease", "run", run.id(), "error", err)
			}
		})
	}
	all.Wait()
}

// Close stops the agent and all tasks. Runs that are still open keep their leases until these expire: see
// [Host.Drain].
func (h *Host) Close() {
	h.stopping.Store(true)
	idle := h.runningTurns.Load() == 0
	h.spawning.Lock()
	h.end(errStopped)
	h.spawning.Unlock()
	// An idle agent gets time to save its sessions. A working one is killed, because another host may continue its prompt already.
	h.agent.close(idle)
	h.tasks.Wait()
}

// Notified handles the agent's notifications. It implements [jsonrpc.Handler].
func (h *Host) Notified(method string, params json.RawMessage) {
	if method != "session/update" {
		return
	}
	var p struct {
		SessionID string          `json:"sessionId"`
		Update    json.RawMessage `json:"update"`
	}
	if json.Unmarshal(params, &p) != nil {
		return
	}
	// If the agent may just be creating the session, forUpdate keeps the update for later, and returns nil.
	s := h.sessions.forUpdate(p.SessionID, p.Update)
	if s == nil || p.Update == nil {
		return
	}
	if err := h.storeSettings(s, p.Update); err != nil && h.ctx.Err() == nil {
		h.log.Warn("a setting that the agent has changed is not stored", "session", s.id, "error", err)
	}
	// The update goes to the session's open run. If there is none, it stays pending, and the recorder task writes it to a run of
	// its own (background_turn.go).
	if pending := s.update(p.Update); pending {
		h.wakeRecorder(s)
	}
}

// HandleRequest handles the agent's requests. It implements [jsonrpc.Handler]. The agent can only ask for a permission.
func (h *Host) HandleRequest(method string, params json.RawMessage) func(context.Context) (any, *jsonrpc.Error) {
	if method != "session/request_permission" {
		return func(context.Context) (any, *jsonrpc.Error) {
			return nil, &jsonrpc.Error{Code: jsonrpc.CodeNoMethod, Message: "the client does not offer " + method}
		}
	}
	var p struct {
		SessionID string `json:"sessionId"`
	}
	_ = json.Unmarshal(params, &p) // no session has an empty id
	// The agent uses its own ("native") ids for sessions, not those that clients see.
	s := h.sessions.findNative(p.SessionID)
	if s == nil {
		return func(context.Context) (any, *jsonrpc.Error) { return translation.CancelledResponse, nil }
	}
	awaitDecision := h.requestPermission(s, params)
	return func(ctx context.Context) (any, *jsonrpc.Error) { return awaitDecision(ctx), nil }
}
