package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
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

	protection

	Origins []gateway.Origin `help:"Origins of web pages that may use a node on a loopback address, in addition to localhost: https://app.example.com. With --secure, only these pages may use the node." placeholder:"ORIGIN"`

	WebhookAllow []netip.Prefix `help:"Private or loopback networks to which webhooks of subscriptions may be sent." placeholder:"CIDR"`

	Repair bool `help:"Replace damaged data with data of the other nodes." default:"true" negatable:""`

	LogStore         string        `help:"Raft log store: wal or bolt. It cannot change after the first start." enum:"wal,bolt" default:"wal"`
	HeartbeatTimeout time.Duration `help:"How long a follower waits for a sign of the leader before it starts an election." default:"500ms"`
	ElectionTimeout  time.Duration `help:"How long a candidate waits for votes." default:"500ms"`
	CommitTimeout    time.Duration `help:"How soon an idle leader tells its followers what is committed." default:"5ms"`

	ScrubInterval time.Duration `help:"How often the node reads and checks all its data on disk. 0: never." default:"24h"`

	LongPoll     time.Duration `help:"How long a long poll of a stream waits for a message. Choose less than the timeout of your proxies." default:"15s"`
	StreamWindow time.Duration `help:"How long one server-sent event response of a stream lasts. The reader then reconnects." default:"1m"`
	Level        uint64        `help:"Highest level of commands that this node knows. For tests." hidden:""`
	ClockOffset  time.Duration `help:"Error of this node's clock. For tests." hidden:""`
	MinLease     time.Duration `help:"The shortest allowed lease. Less than a second is for tests." default:"1s" hidden:""`

	DiskLow  uint64 `help:"Free space in MiB below which the disk is low. If the disks of too many nodes are low, appends are rejected. Default: ${default}." default:"1024" placeholder:"MIB"`
	DiskFull uint64 `help:"Free space in MiB below which the disk is full. The node then closes its files and waits for space. Default: ${default}." default:"512" placeholder:"MIB"`

	LogLevel    string `help:"debug, info, warn or error." enum:"debug,info,warn,error" default:"info"`
	LogFormat   string `help:"text or json." enum:"text,json" default:"text"`
	MemoryLimit *int64 `help:"Soft memory limit of the Go runtime, in MiB. GOMEMLIMIT has priority. Default: 90 % of the container's limit." placeholder:"MIB"`
	Traces      string `help:"Send OpenTelemetry traces to this collector, with OTLP over HTTP: http://127.0.0.1:4318" type:"word" placeholder:"URL"`
	DebugAddr   string `help:"Serve pprof on this loopback address." type:"word" placeholder:"HOST:PORT"`
}

// Run serves until ctx is done or the node cannot continue.
func (c *serveCmd) Run(ctx context.Context, t *terminal) error {
	if c.Check {
		return c.check(ctx, t)
	}
	members, err := c.prepare(ctx)
	if err != nil {
		return err
	}
	defer c.tuneRuntime(ctx)()
	log := c.logger(t)
	if err := c.open(c.ID, log.With("node", c.ID)); err != nil {
		log.Error("start failed", "node", c.ID, "error", err)
		return errReported
	}
	if c.folder != nil {
		watching, stop := context.WithCancel(ctx)
		var watch sync.WaitGroup
		defer watch.Wait()
		defer stop()
		watch.Go(func() { c.folder.Watch(watching) })
	}
	err = c.serveWithSpace(ctx, members, log)
	if err != nil && !errors.Is(err, errReported) {
		log.Error("node stopped", "node", c.ID, "error", err)
		return errReported
	}
	return err
}

// prepare checks the flags, sets those that follow from others, and returns the members of --bootstrap.
func (c *serveCmd) prepare(ctx context.Context) ([]raftlog.Member, error) {
	members, err := parseMembers(c.Bootstrap)
	if err != nil {
		return nil, usageError("--bootstrap: " + err.Error())
	}
	if err := c.checkValues(); err != nil {
		return nil, err
	}
	if len(c.Join) > 0 && len(members) > 0 {
		return nil, usageError("--join and --bootstrap cannot be used together")
	}
	if len(members) > 0 && !slices.ContainsFunc(members, func(m raftlog.Member) bool { return m.ID == c.ID }) {
		return nil, usageError(fmt.Sprintf("--bootstrap: node %s is not in the list", c.ID))
	}
	if err := c.checkFlags(); err != nil {
		return nil, err
	}
	if err := c.checkAddresses(); err != nil {
		return nil, err
	}
	return members, c.advertise(ctx, members)
}

// serveNode opens the node and serves until ctx is done, the disk is full (errDiskFull), or the node cannot
// continue.
func (c *serveCmd) serveNode(ctx context.Context, members []raftlog.Member, disk *diskspace.Watch, log *slog.Logger) error {
	n, err := openRepaired(ctx, c, members, disk, log)
	if err != nil {
		log.Error("start failed", "node", c.ID, "error", err)
		return errReported
	}
	joining, stop := context.WithCancel(ctx)
	var join sync.WaitGroup
	known := datadir.ReadCluster(c.Data).Members
	if len(known) == 0 {
		known = atRaft(members)
	}
	join.Go(func() {
		reportNoLeader(joining, c.ID, c.AdvertiseRaft, known, func() bool { return n.raft.Status().LeaderID != "" }, log.With("node", c.ID))
	})
	if len(c.Join) > 0 {
		join.Go(func() { n.join(joining, c) })
	} else if len(members) == 0 && n.raft.Status().LastIndex == 0 {
		log.Info("this node belongs to no cluster and waits to be added: it has no --bootstrap, no --join and no log", "node", c.ID)
	}
	err = n.serve(ctx)
	stop()
	join.Wait()
	return err
}

// checkValues returns an error for values with which no node can work.
func (c *serveCmd) checkValues() error {
	if err := checkNodeID(c.ID); err != nil {
		return usageError("--id: " + err.Error())
	}
	for _, d := range []struct {
		flag  string
		value time.Duration
		least time.Duration
	}{
		{"heartbeat-timeout", c.HeartbeatTimeout, 5 * time.Millisecond}, {"election-timeout", c.ElectionTimeout, c.HeartbeatTimeout},
		{"commit-timeout", c.CommitTimeout, time.Millisecond}, {"scrub-interval", c.ScrubInterval, 0},
		{"long-poll", c.LongPoll, time.Millisecond}, {"stream-window", c.StreamWindow, time.Millisecond},
	} {
		if d.value < d.least {
			return usageError(fmt.Sprintf("--%s %s must be at least %s", d.flag, d.value, d.least))
		}
	}
	if u, err := url.Parse(c.Traces); c.Traces != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return usageError(fmt.Sprintf("--traces %q is not an http:// or https:// URL", c.Traces))
	}
	const most = 1 << 40 // in MiB; a larger value is probably a number of bytes
	if limit := c.MemoryLimit; limit != nil && (*limit < 1 || *limit > most) {
		return usageError(fmt.Sprintf("--memory-limit %d must be a number of MiB, at least 1", *limit))
	}
	if c.DiskFull > c.DiskLow || c.DiskLow > most {
		return usageError(fmt.Sprintf("--disk-full %d must not be more than --disk-low %d, both in MiB", c.DiskFull, c.DiskLow))
	}
	return nil
}

func (c *serveCmd) logger(t *terminal) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.LogLevel)); err != nil {
		panic(err) // the flag's enum allows levels only
	}
	options := &slog.HandlerOptions{Level: level}
	if c.LogFormat == "json" {
		return slog.New(newThrottledLog(slog.NewJSONHandler(t.err, options)))
	}
	return slog.New(newThrottledLog(slog.NewTextHandler(t.err, options)))
}

// parseMembers parses a list of members in the form n1=RAFT@HTTP. Two members must not share an id or an
// address.
func parseMembers(list []string) ([]raftlog.Member, error) {
	members := make([]raftlog.Member, len(list))
	taken := map[string]string{}
	for i, s := range list {
		id, addrs, ok := strings.Cut(s, "=")
		raft, http, ok2 := strings.Cut(addrs, "@")
		id, raft, http = strings.TrimSpace(id), strings.TrimSpace(raft), strings.TrimSpace(http)
		if !ok || !ok2 || id == "" || raft == "" || http == "" {
			return nil, fmt.Errorf("member %q is not ID=RAFT@HTTP", s)
		}
		if err := errors.Join(checkNodeID(id), address.Check(raft), address.Check(http)); err != nil {
			return nil, fmt.Errorf("member %q: %w", s, err)
		}
		for _, own := range []string{id, raft, http} {
			if other, twice := taken[own]; twice {
				return nil, fmt.Errorf("members %q and %q share %s", other, s, own)
			}
			taken[own] = s
		}
		members[i] = raftlog.Member{ID: id, Raft: raft, HTTP: http}
	}
	return members, nil
}

// atRaft returns the members with their Raft addresses.
func atRaft(members []raftlog.Member) []datadir.Member {
	list := make([]datadir.Member, len(members))
	for i, m := range members {
		list[i] = datadir.Member{ID: m.ID, Raft: m.Raft}
	}
	return list
}
