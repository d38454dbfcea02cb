package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"net/url"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/web"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/internal/prices"
	"github.com/runlog/runlog/server"
	"github.com/runlog/runlog/server/archive"
	"github.com/runlog/runlog/server/archive/bucket"
	"github.com/runlog/runlog/server/secure"
)

// serveCmd runs one node.
type serveCmd struct {
	ID        string   `help:"This node's id. It must stay the same as long as the data exists." type:"word" required:"" placeholder:"n1"`
	Data      string   `help:"Directory for this node's data." required:"" placeholder:"DIR"`
	HTTP      string   `name:"http" help:"Address to serve HTTP on. Default: ${default}." type:"word" default:"127.0.0.1:4437" placeholder:"HOST:PORT"`
	Raft      string   `help:"Address to listen on for the other nodes. Default: ${default}." type:"word" default:"127.0.0.1:5437" placeholder:"HOST:PORT"`
	Bootstrap []string `help:"All members of a new cluster, with the same list on each node: n1=RAFT@HTTP,n2=RAFT@HTTP,…" type:"word" placeholder:"MEMBER"`
	Join      []string `help:"Nodes of an existing cluster that this node joins. Not together with --bootstrap." type:"word" placeholder:"URL"`
	Voter     bool     `help:"With --join: become a voter when the node has caught up." default:"true" negatable:""`

	AdvertiseRaft string `help:"Address at which the other nodes reach this node, if it is not --raft." type:"word" placeholder:"HOST:PORT"`
	AdvertiseHTTP string `name:"advertise-http" help:"Address at which clients reach this node, if it is not --http." type:"word" placeholder:"HOST:PORT"`

	Check bool `help:"Check the flags, this machine and the other nodes, print what is wrong, and end." env:"-"`

	// Secure is nil if the flag is not set. An empty name is an error, because a variable without a value must not turn
	// access control off.
	Secure      *string `help:"Use TLS and access control, with the certificates and keys in this folder. \"runlog secure pki\" creates it." placeholder:"DIR"`
	Transition  bool    `help:"With --secure: also accept connections without TLS and requests without a credential, while the cluster becomes secure."`
	PlainHTTP   bool    `name:"plain-http" help:"With --secure: serve HTTP without TLS, for a proxy that provides TLS. Credentials are still required."`
	MetricsAddr string  `name:"metrics-addr" help:"Also serve /metrics, /healthz and /readyz at this address, without TLS and to everybody." type:"word" placeholder:"HOST:PORT"`
	Insecure    bool    `help:"Allow requests from other machines without access control."`

	cli.CredentialFile // for --join through a proxy

	Origins      []gateway.Origin `help:"Origins of frontends that may use the node, in addition to localhost: https://app.example.com. With --secure, only these origins may use the node." placeholder:"ORIGIN"`
	AllowNames   []string         `help:"Query parameters and body fields that the node ignores instead of rejecting the request, such as those that a proxy adds." placeholder:"NAME"`
	CheckOrigins bool             `help:"Reject requests for public host names other than the advertised one and those of --origins on every address, not only on loopback. That stops DNS rebinding. Use it in a container with a published or forwarded port. With --secure, only --origins counts."`

	WebhookAllow []netip.Prefix `help:"Private or loopback networks to which webhooks of subscriptions may be sent, also over http and by the name of a service." placeholder:"CIDR"`

	Archive string `help:"Bucket for ended runs, the continuous backup and SQL tables: s3://bucket/prefix, or a directory that all nodes share. \"runlog cluster archive on\" switches its use on." placeholder:"URL"`
	cli.ArchiveAccess
	ArchivePackEvery  time.Duration `help:"How long an ended run waits for its pack. For tests." hidden:""`
	ArchiveRoundEvery time.Duration `help:"The time between two bases in the archive. For tests." hidden:""`

	Repair bool `help:"Replace damaged data with data of the other nodes." default:"true" negatable:""`

	LogStore         string        `help:"Raft log store: wal or bolt. It cannot change after the first start." enum:"wal,bolt" default:"wal"`
	HeartbeatTimeout time.Duration `help:"How long a follower waits for a sign of the leader before it starts an election." default:"500ms"`
	ElectionTimeout  time.Duration `help:"How long a candidate waits for votes." default:"500ms"`
	CommitTimeout    time.Duration `help:"How often an idle leader repeats to its followers what is committed." default:"100ms"`

	ScrubInterval time.Duration `help:"How often the node reads and checks all its data on disk. 0: never." default:"24h"`

	LongPoll     time.Duration `help:"How long a long poll of a stream waits for a message. Choose less than the timeout of your proxies." default:"15s"`
	StreamWindow time.Duration `help:"How long one server-sent event response of a stream lasts. The reader then reconnects." default:"1m"`
	Level        uint64        `help:"Highest level of commands that this node knows. For tests." hidden:""`
	ClockOffset  time.Duration `help:"Error of this node's clock. For tests." hidden:""`
	MinLease     time.Duration `help:"The shortest allowed lease. Less than a second is for tests." default:"1s" hidden:""`

	IndexSize uint64 `help:"Size of the search index in MiB above which the node drops the words of the oldest archived runs. Searches then read these words from the archive. Default: ${default}." default:"1024" placeholder:"MIB"`

	Prices string `help:"Prices of tokens, in the format of LiteLLM's model_prices_and_context_window.json. Statistics then estimate costs." placeholder:"FILE"`

	HoldLevel bool `help:"Keep new features off after an upgrade, so that you can go back to the earlier version. The cluster's level rises when no node has this flag."`

	DiskLow  uint64 `help:"Free space in MiB below which the disk is low. If the disks of too many nodes are low, appends are rejected. Default: ${default}." default:"1024" placeholder:"MIB"`
	DiskFull uint64 `help:"Free space in MiB below which the disk is full. The node then closes its files and waits for space. Default: ${default}." default:"512" placeholder:"MIB"`

	LogLevel    string `help:"debug, info, warn or error." enum:"debug,info,warn,error" default:"info"`
	LogFormat   string `help:"text or json." enum:"text,json" default:"text"`
	MemoryLimit *int64 `help:"Soft memory limit of the Go runtime, in MiB. GOMEMLIMIT has priority. Default: 90 % of the container's limit." placeholder:"MIB"`
	Traces      string `help:"Send OpenTelemetry traces to this collector, with OTLP over HTTP: http://127.0.0.1:4318. OTEL_EXPORTER_OTLP_TRACES_ENDPOINT can name another path than /v1/traces." type:"word" placeholder:"URL"`
	TraceRuns   bool   `help:"Also send a trace of each run that ends, with its steps, tools and children. Needs --traces."`
	TraceTexts  bool   `help:"Add messages, arguments, results and errors to the traces of runs. Needs --trace-runs."`
	DebugAddr   string `help:"Serve pprof on this loopback address." type:"word" placeholder:"HOST:PORT"`
}

// exitWithin limits how long a failed node takes to end, even if something hangs, for example a write to a log file.
const exitWithin = 3 * time.Second

// Run serves until ctx is done or the node cannot continue.
func (c *serveCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Check {
		return c.check(ctx, t)
	}
	cfg, err := c.config(ctx)
	if err != nil {
		return err
	}
	// tuneRuntime runs now. Only the function that it returns is deferred.
	defer c.tuneRuntime(ctx)()
	// Log lines go through a queue, so that a blocked standard error does not stop the node.
	queue := queueLog(t, c.logger)
	cfg.Logger = c.logger(queue)
	log := cfg.Logger.With("node", c.ID)
	cfg.Security.Folder, err = c.folder(log)
	if err == nil && len(c.Join) > 0 {
		cfg.JoinAccess, err = c.ReadAccess()
	}
	if err != nil {
		log.Error("start failed", "error", err)
		// The exit code for a wrong configuration tells a supervisor that a restart does not help. That is so for the folder of
		// another node. Files that are missing or invalid can still be replaced, so they get the code of an ordinary failure.
		if errors.As(err, new(*secure.OtherNodeError)) {
			return errReportedUsage
		}
		return cli.ErrReported
	}
	if cfg.Archive.Store, err = c.openArchive(true); err != nil {
		log.Error("start failed", "error", err)
		return errReportedUsage
	}
	if cfg.Prices, err = loadPrices(c.Prices); err != nil {
		log.Error("start failed", "error", err)
		return errReportedUsage
	}
	if err = server.RunWithHooks(ctx, cfg, c.hooks(queue.Dropped)); err == nil {
		return nil
	}
	what := "node stopped"
	if errors.As(err, new(*server.StartError)) {
		what = "start failed"
	}
	attrs := []any{"error", withFlags(err)}
	if next := recoveryAdvice(c.Data, err); next != "" {
		attrs = append(attrs, "next", next)
	}
	log.Error(what, attrs...)
	return cli.ErrReported
}

// withFlags adds advice about flags to an error of package server, which does not know the command line.
func withFlags(err error) error {
	switch {
	case errors.Is(err, server.ErrWasSecure):
		return fmt.Errorf("%w, and --secure is missing. A node that was restored from a secure cluster needs it, too. To open it to everybody, start it once with --secure and --transition first", err)
	case errors.Is(err, archive.ErrNeeded):
		return fmt.Errorf("%w: start it with the same --archive as the other nodes", err)
	case errors.Is(err, server.ErrNoRepair):
		return fmt.Errorf("%w: --no-repair forbids it", err)
	case cli.TrustAdvice(err) != "":
		return fmt.Errorf("%w. Next: %s", err, cli.TrustAdvice(err))
	}
	return err
}

// folder reads the folder of --secure. It returns nil if the flag is not set.
func (c *serveCmd) folder(log *slog.Logger) (*secure.Folder, error) {
	if c.Secure == nil {
		return nil, nil
	}
	folder, err := secure.Open(*c.Secure, c.ID, log)
	if err != nil {
		return nil, fmt.Errorf("--secure: %w", err)
	}
	return folder, nil
}

// openArchive returns the store of --archive, or nil if the flag is not set. With create, it creates a missing directory.
func (c *serveCmd) openArchive(create bool) (bucket.Store, error) {
	if c.Archive == "" {
		return nil, nil
	}
	cfg := c.Bucket(c.Archive)
	cfg.Create = create
	store, err := bucket.Open(cfg)
	if err != nil {
		return nil, fmt.Errorf("--archive: %w", err)
	}
	return store, nil
}

// loadPrices reads the file of --prices. It returns nil if the flag is not set.
func loadPrices(path string) (*prices.Table, error) {
	if path == "" {
		return nil, nil
	}
	table, err := prices.Load(path)
	if err != nil {
		return nil, fmt.Errorf("--prices: %w", err)
	}
	return table, nil
}

// config checks the flags and returns the node's configuration, without the logger and what comes from files.
func (c *serveCmd) config(ctx context.Context) (cfg server.Config, err error) {
	members, err := parseMembers(c.Bootstrap)
	if err != nil {
		return cfg, cli.UsageError("--bootstrap: " + err.Error())
	}
	if err := cmp.Or(c.checkValues(), c.checkCombination(members), c.checkAddresses()); err != nil {
		return cfg, err
	}
	// advertise fills in c.AdvertiseHTTP and c.AdvertiseRaft, if no flags have set them.
	if err := c.advertise(ctx, members); err != nil {
		return cfg, err
	}
	cfg = server.Config{
		ID: c.ID, Dir: c.Data, HTTPAddr: c.HTTP, RaftAddr: c.Raft, AdvertiseHTTP: c.AdvertiseHTTP, AdvertiseRaft: c.AdvertiseRaft,
		MetricsAddr: c.MetricsAddr, DebugAddr: c.DebugAddr, Bootstrap: members, Join: c.Join, NonVoter: !c.Voter,
		Security: server.Security{Transition: c.Transition, PlainHTTP: c.PlainHTTP, Insecure: c.Insecure},
		Origins:  c.Origins, CheckOrigins: c.CheckOrigins, AllowedNames: c.AllowNames, WebhookAllow: c.WebhookAllow,
		LogStore: c.LogStore, Level: event.Level(c.Level), HoldLevel: c.HoldLevel,
		HeartbeatTimeout: c.HeartbeatTimeout, ElectionTimeout: c.ElectionTimeout, CommitTimeout: c.CommitTimeout,
		ScrubInterval: c.ScrubInterval, MinLease: c.MinLease, LongPoll: c.LongPoll, StreamWindow: c.StreamWindow,
		DiskLowBytes: c.DiskLow << 20, DiskFullBytes: c.DiskFull << 20, NoRepair: !c.Repair, IndexBytes: int64(c.IndexSize << 20),
		Archive: archive.Config{PackEvery: c.ArchivePackEvery, RoundEvery: c.ArchiveRoundEvery},
		Version: web.Version(), Traces: c.Traces, TraceRuns: c.TraceRuns, TraceTexts: c.TraceTexts, RaftMetrics: true,
	}
	return cfg, nil
}

// hooks returns what the command adds to a node. droppedLogLines counts the lines that did not fit into the queue of the log.
func (c *serveCmd) hooks(droppedLogLines func() uint64) server.Hooks {
	return server.Hooks{
		DroppedLogLines: droppedLogLines,
		Advise:          cli.TrustAdvice,
		WallClock:       func() time.Time { return time.Now().Add(c.ClockOffset) },
		// A node that has failed may hang while it closes. The process then ends anyway.
		OnAbandon: func() { time.AfterFunc(exitWithin, func() { os.Exit(exitFailed) }) },
		// The state is checked by `runlog verify` in another process, because a damaged database can crash the process that reads it.
		VerifyState: func(ctx context.Context) (uint64, error) {
			var state stored.Report
			err := (&verifyCmd{Path: c.Data}).checkInSubprocess(ctx, &state, "--part", "state")
			return state.Index, err
		},
	}
}

// checkCombination returns an error for flags that contradict each other.
func (c *serveCmd) checkCombination(members []server.Member) error {
	switch {
	case len(c.Join) > 0 && len(members) > 0:
		return cli.UsageError("--join and --bootstrap cannot be used together")
	case len(members) > 0 && !slices.ContainsFunc(members, func(m server.Member) bool { return m.ID == c.ID }):
		return cli.UsageError(fmt.Sprintf("--bootstrap: node %s is not in the list", c.ID))
	case c.Secure != nil && c.Insecure:
		return cli.UsageError("--secure and --insecure cannot be used together")
	case c.Secure == nil && (c.Transition || c.PlainHTTP):
		return cli.UsageError("--transition and --plain-http need --secure")
	}
	return nil
}

// checkValues returns an error for values with which no node can work.
func (c *serveCmd) checkValues() error {
	if err := checkNodeID(c.ID); err != nil {
		return cli.UsageError("--id: " + err.Error())
	}
	return cmp.Or(c.checkDurations(), c.checkTracing(), c.checkSizes())
}

func (c *serveCmd) checkDurations() error {
	for _, d := range []struct {
		flag  string
		value time.Duration
		least time.Duration
	}{
		{"heartbeat-timeout", c.HeartbeatTimeout, 5 * time.Millisecond}, {"election-timeout", c.ElectionTimeout, c.HeartbeatTimeout},
		{"commit-timeout", c.CommitTimeout, time.Millisecond}, {"scrub-interval", c.ScrubInterval, 0},
		{"long-poll", c.LongPoll, time.Millisecond}, {"stream-window", c.StreamWindow, time.Millisecond},
		{"archive-pack-every", c.ArchivePackEvery, 0}, {"archive-round-every", c.ArchiveRoundEvery, 0},
	} {
		if d.value < d.least {
			return cli.UsageError(fmt.Sprintf("--%s %s must be at least %s", d.flag, d.value, d.least))
		}
	}
	return nil
}

func (c *serveCmd) checkTracing() error {
	if u, err := url.Parse(c.Traces); c.Traces != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return cli.UsageError("--traces is not an http:// or https:// URL") // the value can have a password
	}
	if c.TraceRuns && c.Traces == "" {
		return cli.UsageError("--trace-runs needs --traces with the URL of a collector")
	}
	if c.TraceTexts && !c.TraceRuns {
		return cli.UsageError("--trace-texts needs --trace-runs")
	}
	return nil
}

func (c *serveCmd) checkSizes() error {
	const most = 1 << 40 // in MiB; a larger value is probably a number of bytes
	if limit := c.MemoryLimit; limit != nil && (*limit < 1 || *limit > most) {
		return cli.UsageError(fmt.Sprintf("--memory-limit %d must be a number of MiB, at least 1", *limit))
	}
	if c.IndexSize < 1 || c.IndexSize > most {
		return cli.UsageError(fmt.Sprintf("--index-size %d must be a number of MiB, at least 1", c.IndexSize))
	}
	if c.DiskFull >= c.DiskLow || c.DiskLow > most {
		return cli.UsageError(fmt.Sprintf("--disk-full %d must be less than --disk-low %d, both in MiB", c.DiskFull, c.DiskLow))
	}
	return nil
}

func (c *serveCmd) logger(to io.Writer) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.LogLevel)); err != nil {
		panic(err) // the flag's enum allows levels only
	}
	options := &slog.HandlerOptions{Level: level}
	if c.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(to, options))
	}
	return slog.New(slog.NewTextHandler(to, options))
}

// tuneRuntime adapts the Go runtime to the node's work. The environment variables of the runtime have priority. The
// caller must call stop.
func (c *serveCmd) tuneRuntime(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var pacer sync.WaitGroup
	if !isSet("GOGC") {
		pacer.Go(func() { memory.Pace(ctx) }) // keeps adapting GOGC to the load
	}
	switch {
	case isSet("GOMEMLIMIT"): // the runtime has read it by itself
	case c.MemoryLimit != nil:
		debug.SetMemoryLimit(*c.MemoryLimit << 20)
	default:
		memory.StayInContainer()
	}
	return func() { cancel(); pacer.Wait() }
}

func isSet(name string) bool {
	_, ok := os.LookupEnv(name)
	return ok
}
