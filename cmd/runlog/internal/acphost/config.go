package acphost

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// Interrupted is what happens to a prompt whose host has died.
type Interrupted string

// What can happen to a prompt whose host has died.
const (
	Continue Interrupted = "continue" // the restarted agent learns what was interrupted, and finishes the request
	Fail     Interrupted = "fail"     // the run ends with an error
)

// Config configures a host. A session is one conversation with the agent: in runlog it is a thread, and each prompt is a run.
type Config struct {
	// Client talks to the cluster. Its RetryFor should outlast an election.
	Client *client.Client
	// Name is the holder of the runs' leases. A host that restarts with the same name continues its runs at
	// once.
	Name event.HolderID
	// Agent is the name of the agent for clients. A host takes over only sessions of the same agent.
	Agent string
	// Workspace names the files on which the agent works. Only hosts with the same workspace share sessions. It can be empty.
	Workspace string
	// Prefix begins the ids of all sessions and runs: a tenant and a colon. It can be empty.
	Prefix string
	// Command starts the agent.
	Command []string
	// Env is the agent's environment. It should not lead to the host's own credential. nil means the environment of
	// this process.
	Env []string
	// Start starts the agent's process, for a caller that must know its id. nil means [exec.Cmd.Start].
	Start func(*exec.Cmd) error
	// Launch starts an agent that is no child process. nil means that the host uses Command, Env and Start.
	Launch func() (Instance, error)
	// Interrupted is what happens to runs whose host has died. The default is Continue.
	Interrupted Interrupted
	// LeaseMs is the lease time of the runs, and TakeoverMs is how long a run waits for another host.
	LeaseMs, TakeoverMs int64
	// AcceptRuns lets the agent execute runs that other clients have created in its sessions.
	AcceptRuns bool
	// Sweep ends processes that the agent has left behind. It is called each time the agent's process has
	// ended. It can be nil.
	Sweep func()
	// AgentLog receives the agent's standard error, and lines on its standard output that are no messages. Both can be
	// written at the same time. If nil, this output is discarded.
	AgentLog io.Writer
	// Logger receives messages when the agent ends and when runs are taken over. If nil, they are discarded.
	Logger *slog.Logger
}

// CheckAgent returns nil if name can be a part of a session's id.
func CheckAgent(name string) error { return checkName("agent", name) }

// CheckWorkspace returns nil if name can be a part of a session's id.
func CheckWorkspace(name string) error { return checkName("workspace", name) }

// InWorkspace returns the name of an agent or a host, made distinct from that name in all other workspaces.
func InWorkspace(name, workspace string) string {
	if workspace == "" {
		return name
	}
	return name + "~" + workspace // agents' names cannot contain "~", so the result is never another agent's name
}

func checkName(of, name string) error {
	valid := func(r rune) bool {
		return r == '-' || r == '_' || r == '.' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
	}
	if name == "" || len(name) > 64 || strings.ContainsFunc(name, func(r rune) bool { return !valid(r) }) {
		return fmt.Errorf("%s %q: a name has 1 to 64 ASCII letters, digits, points, hyphens and underscores", of, name)
	}
	return nil
}

// complete checks the configuration, and fills in the defaults.
func (c *Config) complete() error {
	if c.Client == nil || c.Name == "" || len(c.Command) == 0 && c.Launch == nil {
		return errors.New("host: a client, a name and a command are required")
	}
	if c.Launch == nil {
		c.Launch = c.launchCommand
	}
	if c.Interrupted == "" {
		c.Interrupted = Continue
	}
	if c.Sweep == nil {
		c.Sweep = func() {}
	}
	if c.AgentLog == nil {
		c.AgentLog = io.Discard
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Workspace != "" {
		if err := CheckWorkspace(c.Workspace); err != nil {
			return err
		}
	}
	return CheckAgent(c.Agent)
}
