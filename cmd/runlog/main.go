package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/bench"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/demo"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/webproxy"
)

// This file lists all commands, runs the selected one, and turns its error into a message and an exit code. It also handles
// signals and crashes.

// commandLine has all commands and global flags.
type commandLine struct {
	Config      cli.ConfigFile   `help:"Read flags from a JSON file." placeholder:"FILE"`
	ShowVersion kong.VersionFlag `name:"version" env:"-" help:"Print the version."`

	Append     appendCmd     `cmd:"" group:"events" help:"Append events from a file or standard input to a run."`
	Tail       tailCmd       `cmd:"" group:"events" help:"Follow the events of a run until it ends, or of all runs of a thread."`
	Transcript transcriptCmd `cmd:"" group:"events" help:"Print the messages of a run or of a thread."`
	Tools      toolsCmd      `cmd:"" group:"events" help:"Print a run's tool calls."`
	State      stateCmd      `cmd:"" group:"events" help:"Print a run's shared state."`
	Steps      stepsCmd      `cmd:"" group:"events" help:"Print why a run has failed, and its steps with attempts, results and tokens. Needs write."`
	Import     importCmd     `cmd:"" group:"events" help:"Load recorded AG-UI streams from files as runs."`

	Quickstart demo.Quickstart  `cmd:"" group:"local" help:"Start three nodes, write a sample run, kill one node, and show that nothing is lost."`
	Dev        devCmd           `cmd:"" group:"local" help:"Run a cluster of three nodes on this machine until Ctrl-C."`
	Demo       demo.Command     `cmd:"" group:"local" help:"Kill the host of a run in the middle of a tool call and watch another take over."`
	DemoHost   demo.HostCommand `cmd:"" group:"local" hidden:""`

	Ask        askCmd        `cmd:"" group:"runs" help:"Create a run with a user message, and queue it for a host."`
	Runs       runsCmd       `cmd:"" group:"runs" help:"List runs, or watch their changes."`
	Show       showCmd       `cmd:"" group:"runs" help:"Print one run: its status, its times, and why it has failed."`
	Threads    threadsCmd    `cmd:"" group:"runs" help:"List threads, the latest activity first."`
	Interrupts interruptsCmd `cmd:"" group:"runs" help:"List the interrupts that wait for a person, and decide on them."`
	Search     searchCmd     `cmd:"" group:"runs" help:"Find the messages that contain words."`
	Stats      statsCmd      `cmd:"" group:"runs" help:"Count runs, tool calls and tokens. The default is the last 24 hours."`
	Cancel     cancelCmd     `cmd:"" group:"runs" help:"Request the end of a run. If its host does not end it, the cluster does."`
	Retry      retryCmd      `cmd:"" group:"runs" help:"Resume runs that have failed or are lost. Their finished steps do not run again."`
	Retain     retainCmd     `cmd:"" group:"runs" help:"Set how long one run is kept after its end."`
	Erase      eraseCmd      `cmd:"" group:"runs" help:"Delete the threads of a user, and erase their content from all nodes and the archive."`
	Agents     agentsCmd     `cmd:"" group:"runs" help:"List the agents with their queues. Pause or resume them, and change their settings."`
	Host       hostCmd       `cmd:"" group:"runs" help:"Run an agent that speaks ACP, so that its sessions survive restarts: runlog host --workspace NAME -- opencode acp"`

	Serve   serveCmd   `cmd:"" group:"cluster" help:"Run one node."`
	Cluster clusterCmd `cmd:"" group:"cluster" help:"Show and change the cluster: nodes, leader, retention."`
	Secure  secureCmd  `cmd:"" group:"cluster" help:"Create the certificates and keys of a secure cluster."`
	Key     keyCmd     `cmd:"" group:"cluster" help:"Create, rotate and revoke keys, and create tickets for browsers and untrusted hosts."`
	Doctor  doctorCmd  `cmd:"" group:"cluster" help:"Find out what is wrong with this machine, a node or the cluster."`
	Ready   readyCmd   `cmd:"" group:"cluster" help:"Ask whether a node can serve requests, for health checks and scripts."`
	Backup  backupCmd  `cmd:"" group:"cluster" help:"Copy the cluster's state into a file, from a node or from the archive."`
	Restore restoreCmd `cmd:"" group:"cluster" help:"Create a node of a new cluster from a backup."`
	Verify  verifyCmd  `cmd:"" group:"cluster" help:"Check a stopped node's data, a backup, or an archive."`
	Version versionCmd `cmd:"" group:"cluster" help:"Print the version."`

	Lease  leaseCmd  `cmd:"" group:"hosts" help:"Acquire, renew and release the leases of runs."`
	Replay replayCmd `cmd:"" group:"hosts" help:"Send a host's whole stream again and append the events that are missing in the run."`

	Bench bench.Command `cmd:"" group:"maintainers" help:"Measure a running cluster."`
}

// commandGroups has the headings of --help. Their order is that of the fields of [commandLine].
var commandGroups = kong.Groups{
	"events":      "Write and read a run:",
	"local":       "Try runlog on this machine:",
	"runs":        "Create, find and control runs:",
	"cluster":     "Operate a cluster:",
	"hosts":       "For hosts without a package:",
	"maintainers": "For maintainers:",
}

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

// errReportedUsage means that the configuration is wrong, and that the command has already said so.
var errReportedUsage = errors.New("wrong configuration")

func main() {
	abortOnCrash()
	gateway.SilenceRouter()
	ctx, stop := untilSignal()
	code := run(ctx, os.Args[1:], &cli.Terminal{In: os.Stdin, Out: os.Stdout, Err: os.Stderr})
	stop()
	os.Exit(code)
}

// abortOnCrash makes a panic in any goroutine, and a fatal error of the runtime, end the process with SIGABRT. By
// default Go exits with code 2, which tells a supervisor that the configuration is wrong and a restart does not help.
//
// SIGABRT can write a core file, which would contain private keys and events. GOTRACEBACK=crash asks for that file.
func abortOnCrash() {
	debug.SetTraceback("crash")
	var core syscall.Rlimit
	if os.Getenv("GOTRACEBACK") != "crash" && syscall.Getrlimit(syscall.RLIMIT_CORE, &core) == nil {
		core.Cur = 0
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &core) // a process may always lower a limit
	}
}

// output remembers the first failed write. So a command that prints its result in many steps need not check each of them.
type output struct {
	to  io.Writer
	mu  sync.Mutex
	err atomic.Value // it can be read while a write is blocked
}

// Write writes to the real output, until a write fails.
func (o *output) Write(p []byte) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.failed(); err != nil {
		return 0, err
	}
	if n, err = o.to.Write(p); err != nil {
		o.err.Store(err)
	}
	return n, err
}

// failed returns the error of the first failed write.
func (o *output) failed() error {
	err, _ := o.err.Load().(error)
	return err
}

// run parses the command line, runs the command and returns the exit code.
func run(ctx context.Context, args []string, t *cli.Terminal) int {
	// screen says that the output goes to a terminal. Control characters in it are then escaped, because events can have any.
	out, screen := &output{to: t.Out}, t.Screen || cli.IsScreen(t.Out)
	if screen {
		out.to = cli.EscapeForScreen(t.Out)
	}
	t = &cli.Terminal{In: t.In, Out: out, Err: t.Err, Screen: screen}
	defer flushLog(t)
	var cl commandLine
	// After --help or --version, the parser wants to end the process. exited gets that exit code instead. -1: it has not happened.
	exited := -1
	parser := newParser(&cl,
		kong.Writers(t.Out, t.Err),
		kong.Exit(func(code int) { exited = code }),
		kong.BindTo(ctx, (*context.Context)(nil)),
		kong.Bind(t, &cl),
	)
	// withHelpFlag turns "help COMMAND", and an empty command line, into a use of --help.
	cmd, err := parser.Parse(withHelpFlag(args))
	if exited >= 0 {
		return exited // --help
	}
	if err != nil {
		fmt.Fprintf(t.Err, "runlog: %s\n", cli.OneLine(explain(err)))
		return exitUsage
	}
	err = cmd.Run()
	if err == nil {
		err = out.failed() // the result is incomplete
	}
	if err != nil {
		return reportCommandError(ctx, t, err)
	}
	return exitOK
}

// reportCommandError prints the error of a command, with advice if there is some, and returns the exit code.
func reportCommandError(ctx context.Context, t *cli.Terminal, err error) int {
	switch {
	case errors.Is(err, errReportedUsage):
		return exitUsage
	case errors.Is(err, cli.ErrReported): // the command has printed its error
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		fmt.Fprintln(t.Err, "runlog: interrupted")
	case errors.As(err, new(cli.UsageError)):
		fmt.Fprintf(t.Err, "runlog: %s\n", cli.OneLine(err.Error()))
		return exitUsage
	// The request went to a proxy from the environment. A failed connection then says nothing about the nodes, so the advice of the
	// next two cases would mislead.
	case errors.As(err, new(*webproxy.Error)) && cli.TrustAdvice(err) == "":
		fmt.Fprintf(t.Err, "runlog: %s\n", cli.OneLine(err.Error()))
	case errors.Is(err, client.ErrUnavailable) && errors.Is(err, syscall.ECONNREFUSED):
		fmt.Fprintf(t.Err, "runlog: %s. Is the cluster running? \"runlog dev\" starts one on this machine\n", cli.OneLine(err.Error()))
	case errors.Is(err, client.ErrUnavailable) && errors.Is(err, syscall.ECONNRESET):
		fmt.Fprintf(t.Err, "runlog: %s. Is this the HTTP address of a node? Its port is usually 4437\n", cli.OneLine(err.Error()))
	// A certificate or a credential was not accepted.
	case cli.TrustAdvice(err) != "":
		fmt.Fprintf(t.Err, "runlog: %s. Next: %s\n", cli.OneLine(err.Error()), cli.TrustAdvice(err))
	default:
		// An error that quotes a node's log has several lines.
		fmt.Fprintf(t.Err, "runlog: %s\n", strings.ReplaceAll(cli.Printable(err.Error()), "\n", "\n  "))
	}
	return exitFailed
}

func newParser(cl *commandLine, options ...kong.Option) *kong.Kong {
	return kong.Must(cl, append(options,
		cli.Trimming(), // removes white space around the values of flags, such as ids and addresses
		kong.Name("runlog"),
		kong.Vars{"version": versionLine()},
		kong.Description("A replicated log for runs of AI agents. It gives them durable execution: text, tool calls and state of a run are kept even if its process crashes."),
		kong.DefaultEnvars("RUNLOG"),
		commandGroups,
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true}),
	)...)
}

// untilSignal returns a context that ends at the first SIGINT, SIGTERM or SIGHUP. SIGHUP has no effect if the
// process was started with nohup. A second signal ends the process at once. stop ends the signal handling and
// may be called once.
func untilSignal() (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP) // the terminal was closed
	}
	done := make(chan struct{})
	go func() {
		for n := 0; ; n++ {
			select {
			case <-signals:
				if n > 0 {
					os.Exit(exitFailed)
				}
				cancel()
			case <-done:
				return
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		cancel()
	}
}
