package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/process"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/logqueue"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/internal/address"
)

// hostCmd is `runlog host`, which runs an ACP agent under a lease. It has two processes. The parent listens for clients, and
// starts this program again with the hidden flag --worker. That worker runs the agent. Package process has both parts.
type hostCmd struct {
	Listen string `help:"Where clients of the agent connect. Default: ${default}." type:"word" default:"127.0.0.1:2468" placeholder:"HOST:PORT"`
	cli.Connection
	Agent       string  `help:"The agent's name for clients. Default: the command's name." type:"word" placeholder:"NAME"`
	Workspace   *string `help:"The name of this sandbox. Only hosts with the same name serve or take over its sessions." placeholder:"NAME"`
	SharedFiles bool    `help:"Instead of --workspace: all hosts of the agent with this flag work on the same files, and share their sessions."`
	Name        string  `help:"This host's name. It must stay the same after a restart. Default: the machine's name and the agent's." type:"word" placeholder:"ID"`
	Interrupted string  `help:"What happens to a prompt whose host died: continue or fail." enum:"continue,fail" default:"continue"`
	LeaseMs     int64   `help:"How long a host that does not respond keeps its runs, in ms. Default: ${default}." default:"15000" placeholder:"MS"`
	TakeoverMs  int64   `help:"How long these runs then wait for another host, in ms. Default: ${default}." default:"60000" placeholder:"MS"`
	AcceptRuns  bool    `help:"Work on runs that other clients created, even if other machines can reach the nodes."`
	Insecure    bool    `help:"Listen on an address that is not loopback. There is no authentication, and an agent can run commands."`
	Worker      bool    `hidden:""`

	Command []string `arg:"" optional:"" help:"The agent and its arguments, after --."`
}

// hostRetryTimeout is how long a request waits while the cluster restarts.
const hostRetryTimeout = 45 * time.Second

// Run serves the agent until ctx is done.
func (c *hostCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if err := c.complete(); err != nil {
		return err
	}
	cl, err := c.RetryingClient(hostRetryTimeout)
	if err != nil {
		return err
	}
	// queueLog replaces t.Err by a queue, so that a blocked log does not stop this process. The worker must get the real standard
	// error, because it has its own queue, and can live longer than its parent.
	stderr := t.Err
	log := textLogger(queueLog(t, textLogger))
	prefix, err := c.prefix(ctx, cl)
	if err != nil {
		return err
	}
	if c.Worker {
		access, err := c.ReadAccess()
		if err != nil {
			return err
		}
		// The agent writes its log into a pipe, which is copied to t.Err until finish is called.
		agentLog, finish, err := pipeTo(t.Err)
		if err != nil {
			return err
		}
		defer finish()
		return process.Work(ctx, acphost.Config{
			Client: cl, Name: event.HolderID(c.Name), Agent: c.Agent, Prefix: prefix, Command: c.Command, Env: agentEnvironment(os.Environ(), access),
			Interrupted: acphost.Interrupted(c.Interrupted), LeaseMs: c.LeaseMs, TakeoverMs: c.TakeoverMs, AcceptRuns: c.AcceptRuns,
			Workspace: c.workspace(), AgentLog: agentLog, Logger: log,
		})
	}
	// This is the parent. It locks the host's name with a client that gives up soon, so that it can log why it waits.
	lockClient, err := c.Client()
	if err != nil {
		return err
	}
	// Standard output often is the same pipe as the log, so it gets a queue, too. The empty function ignores dropped lines.
	stdout := logqueue.New(t.Out, func(io.Writer, uint64) {})
	parent := process.Parent{
		Name: acphost.InWorkspace(c.Name, c.workspace()), Prefix: prefix, Listen: c.Listen, Servers: c.Server, Client: cl, LockClient: lockClient,
		WorkerArgs: c.workerArgs, WorkerLog: stderr, Logger: log,
		Ready: func(addr net.Addr, servers []string) {
			fmt.Fprintf(stdout, "ready http://%s\n", addr)
			log.Info("the web UI shows the runs of this host", "address", cli.WebUIURL(servers[0]))
		},
	}
	return parent.Run(ctx)
}

// agentEnvironment returns an environment without the variables that contain the host's credential, or name a file with it. With
// that credential, the agent's commands could read and write all sessions. access can be nil.
func agentEnvironment(all []string, access *client.Access) []string {
	return slices.DeleteFunc(slices.Clone(all), func(variable string) bool {
		name, value, _ := strings.Cut(variable, "=")
		if name == "RUNLOG_ACCESS" || name == "RUNLOG_CONFIG" {
			return true
		}
		return access != nil && slices.ContainsFunc([]string{access.Key, access.Ticket}, func(secret string) bool {
			return secret != "" && strings.Contains(value, strings.TrimSpace(secret))
		})
	})
}

// complete checks the flags and sets missing ones.
func (c *hostCmd) complete() error {
	if len(c.Command) == 0 {
		return cli.UsageError("which agent? Put its command after --, for example: runlog host --workspace my-project -- opencode acp")
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		return cli.UsageError(fmt.Sprintf("--listen %q is not host:port", c.Listen))
	}
	if !address.Loopback(c.Listen) && !c.Insecure {
		return cli.UsageError(fmt.Sprintf("--listen %s can be reached from other machines, nothing asks who is calling, and an agent runs commands; --insecure allows it", c.Listen))
	}
	if _, err := exec.LookPath(c.Command[0]); err != nil {
		return cli.UsageError(fmt.Sprintf("the agent cannot be started: %v", err))
	}
	c.Agent = cmp.Or(c.Agent, strings.TrimSuffix(filepath.Base(c.Command[0]), ".exe"))
	if err := acphost.CheckAgent(c.Agent); err != nil {
		return cli.UsageError(err.Error() + "; name it with --agent")
	}
	if c.Workspace != nil {
		if err := acphost.CheckWorkspace(c.workspace()); err != nil {
			return cli.UsageError("--" + err.Error())
		}
	}
	if c.Name == "" {
		machine, err := os.Hostname()
		if err != nil {
			return cli.UsageError(fmt.Sprintf("--name is needed: %v", err))
		}
		c.Name = machine + "/" + c.Agent
	}
	if err := event.CheckID("--name", c.Name); err != nil {
		return cli.UsageError(err.Error())
	}
	if c.LeaseMs < 1000 || c.LeaseMs > request.MaxLeaseMs {
		return cli.UsageError(fmt.Sprintf("--lease-ms %d must be between 1000 and %d", c.LeaseMs, request.MaxLeaseMs))
	}
	if c.TakeoverMs < 0 || c.TakeoverMs > request.MaxTakeoverMs {
		return cli.UsageError(fmt.Sprintf("--takeover-ms %d must be between 0 and %d", c.TakeoverMs, request.MaxTakeoverMs))
	}
	if (c.Workspace != nil) == c.SharedFiles {
		return cli.UsageError("another host can finish a prompt of this one, so say which hosts have its files: " +
			"either those with the same --workspace NAME, or all hosts of this agent with --shared-files")
	}
	return nil
}

// workspace returns the name of the workspace, or "" without the flag.
func (c *hostCmd) workspace() string {
	if c.Workspace == nil {
		return ""
	}
	return strings.TrimSpace(*c.Workspace)
}

// workerArgs returns the same flags for the worker, including the connection flags. private says that only this machine can reach
// the nodes. The worker then accepts the runs of other clients even without --accept-runs.
func (c *hostCmd) workerArgs(servers []string, private bool) []string {
	args := []string{"host", "--worker", "--listen", c.Listen, "--server", strings.Join(servers, ","), "--agent", c.Agent, "--name", c.Name,
		"--interrupted", c.Interrupted, "--lease-ms", strconv.FormatInt(c.LeaseMs, 10), "--takeover-ms", strconv.FormatInt(c.TakeoverMs, 10)}
	if c.Workspace != nil {
		args = append(args, "--workspace="+c.workspace())
	} else {
		args = append(args, "--shared-files")
	}
	if c.Access != "" {
		args = append(args, "--access", c.Access)
	}
	if c.Insecure {
		args = append(args, "--insecure")
	}
	if c.AcceptRuns || private {
		args = append(args, "--accept-runs")
	}
	return append(append(args, "--"), c.Command...)
}

// prefix returns the text with which the ids that this host creates must begin, such as "acme:". It is the first prefix for which
// the host's credential may create runs. It is empty without a credential, and in a cluster without access control (who.Open).
func (c *hostCmd) prefix(ctx context.Context, cl *client.Client) (string, error) {
	if c.Access == "" {
		return "", nil
	}
	who, err := cl.Caller(ctx)
	if err != nil || who.Open {
		return "", err
	}
	for _, g := range who.Grants {
		if g.Prefix != nil && slices.Contains(g.May, event.MayCreate) {
			return *g.Prefix, nil
		}
	}
	return "", errors.New("--access: a host needs a key with read, write and create for a prefix, such as a tenant")
}
