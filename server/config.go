package server

import (
	"cmp"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/prices"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/server/archive"
)

// Member is a node with its addresses, as the other nodes reach it.
type Member = raftlog.Member

// Config has the settings of a node. ID, Dir, HTTPAddr and RaftAddr are required. All addresses have the form host:port.
type Config struct {
	ID  string // must stay the same as long as the data exists
	Dir string // for the node's data

	// HTTPAddr and RaftAddr are where the node listens for clients and for the other nodes.
	HTTPAddr, RaftAddr string
	// AdvertiseHTTP and AdvertiseRaft are where others reach the node. The defaults are HTTPAddr and RaftAddr.
	AdvertiseHTTP, AdvertiseRaft string
	// MetricsAddr also serves /metrics, /healthz and /readyz, without TLS and to everybody. DebugAddr serves pprof, and
	// must be a loopback address. Both are optional.
	MetricsAddr, DebugAddr string

	// Bootstrap lists all members of a new cluster, with the same list on each node.
	Bootstrap []Member
	// Join has URLs of an existing cluster that the node joins. JoinAccess is an optional credential for that. With
	// NonVoter, the node does not become a voter when it has caught up.
	Join       []string
	JoinAccess *client.Access
	NonVoter   bool

	Security     Security
	Origins      []gateway.Origin // of web pages that may use the node
	AllowedNames []string         // unknown query parameters and fields that pass
	CheckOrigins bool             // without access control, check the host names of requests on every address, not only on loopback
	WebhookAllow []netip.Prefix   // private or loopback networks to which webhooks may be sent

	// Archive has the bucket to which ended runs and the continuous backup go. It is optional. All nodes need the same
	// bucket. A setting of the cluster switches its use on.
	Archive archive.Config

	// These fields have the meanings and defaults of [raftlog.Config].
	LogStore                                         string
	HeartbeatTimeout, ElectionTimeout, CommitTimeout time.Duration
	ScrubInterval, MinLease                          time.Duration
	Level                                            event.Level
	HoldLevel                                        bool
	// These fields have the meanings and defaults of [gateway.Config].
	LongPoll, StreamWindow time.Duration

	// IndexEvery is the time between two updates of the search index. 0 means 5 s.
	IndexEvery time.Duration
	// IndexBytes is the size of the search index above which the node drops the words of archived runs. 0 means 1 GiB.
	IndexBytes int64
	// Prices are those of models' tokens. If it is nil, statistics have no costs.
	Prices *prices.Table

	// Below DiskLowBytes of free space on too many nodes, appends are rejected. Below DiskFullBytes, the node closes its
	// files and waits. If both are 0, they are 1 GiB and 512 MiB.
	DiskLowBytes, DiskFullBytes uint64
	// NoRepair makes damaged data an error, [ErrNoRepair]. By default it is replaced with data of the other nodes.
	NoRepair bool

	Version string       // names this build for people
	Logger  *slog.Logger // nil: there are no logs. The node waits for its handler, so that must not block
	Traces  string       // URL of an OpenTelemetry collector, for OTLP over HTTP. Empty: there are no traces
	// TraceRuns also sends the spans of each run that ends to Traces. TraceTexts adds messages, arguments and results to them.
	TraceRuns, TraceTexts bool
	// RaftMetrics adds the metrics of the Raft library. They are global, so set it for only one node of a process.
	RaftMetrics bool
}

// check rejects missing values, and values that do not fit together.
func (c *Config) check() error {
	// Without TLS and access control, the node may listen only on loopback, unless Insecure allows more.
	loopbackOnly := c.Security.Folder == nil && !c.Security.Insecure
	switch {
	case c.ID == "" || c.Dir == "" || c.HTTPAddr == "" || c.RaftAddr == "":
		return errors.New("server: ID, Dir, HTTPAddr and RaftAddr are required")
	case len(c.Join) > 0 && len(c.Bootstrap) > 0:
		return errors.New("server: Join and Bootstrap cannot be used together")
	case c.TraceRuns && c.Traces == "", c.TraceTexts && !c.TraceRuns:
		return errors.New("server: TraceRuns needs Traces, and TraceTexts needs TraceRuns")
	case loopbackOnly && !(address.Loopback(c.HTTPAddr) && address.Loopback(c.RaftAddr)):
		return errors.New("server: other machines can reach the node: set Security.Folder, or allow it with Security.Insecure")
	case c.DebugAddr != "" && !address.Loopback(c.DebugAddr):
		return errors.New("server: DebugAddr must be a loopback address")
	}
	return nil
}

// setDefaults fills in the missing values.
func (c *Config) setDefaults() {
	c.AdvertiseHTTP, c.AdvertiseRaft = cmp.Or(c.AdvertiseHTTP, c.HTTPAddr), cmp.Or(c.AdvertiseRaft, c.RaftAddr)
	if c.DiskLowBytes == 0 && c.DiskFullBytes == 0 {
		c.DiskLowBytes, c.DiskFullBytes = 1<<30, 512<<20
	}
	c.IndexEvery = cmp.Or(c.IndexEvery, 5*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
}

func (c *Config) stateDir() string { return filepath.Join(c.Dir, "state") }

// RaftMembers returns the members with their Raft addresses, as a data directory has them.
func RaftMembers(members []Member) []datadir.Member {
	list := make([]datadir.Member, len(members))
	for i, m := range members {
		list[i] = datadir.Member{ID: m.ID, Raft: m.Raft}
	}
	return list
}
