package bench

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// Command groups the measurements. They create their own runs in the cluster, named bench-….
type Command struct {
	Append    appendCmd    `cmd:"" help:"Acknowledged appends per second, and how long each takes."`
	Streams   streamsCmd   `cmd:"" help:"Appends to Durable Streams, at any server of the protocol."`
	Tail      tailCmd      `cmd:"" help:"How long a single event takes to reach a reader on a follower."`
	Readers   readersCmd   `cmd:"" help:"What many live readers of one run cost, and whether they delay appends to other runs."`
	Length    lengthCmd    `cmd:"" help:"Whether appends to a long run are slower than to a short one."`
	Growth    growthCmd    `cmd:"" help:"How the speed of appends changes while runs, events, readers or leases grow."`
	Claims    claimsCmd    `cmd:"" help:"How soon a host gets a new run, and what waiting runs cost."`
	Queue     queueCmd     `cmd:"" help:"What a claim costs beside a backlog of many tenants, and whether one tenant delays another."`
	Schedules schedulesCmd `cmd:"" help:"What idle schedules cost, and how soon their runs exist if all have the same time."`
	Capacity  capacityCmd  `cmd:"" help:"What open runs, appends and readers cost a node in memory, disk and CPU."`
	Sustained sustainedCmd `cmd:"" help:"Speed and memory of a new cluster under a long, steady load."`
	Archive   archiveCmd   `cmd:"" help:"The load of sustained, without and with an archive."`
	Traces    tracesCmd    `cmd:"" help:"The load of sustained, without and with the export of runs as traces."`
	Search    searchCmd    `cmd:"" help:"Speed of searches, statistics and summaries, and whether searches delay appends."`
	Floor     floorCmd     `cmd:"" help:"How long the round trips and syncs of one append take on this machine."`
}

// roles has the addresses of a cluster's leader and followers, as host:port.
type roles struct {
	leader    string
	followers []string
}

// findRoles asks the cluster for its leader. During an election it waits.
func findRoles(ctx context.Context, cl *client.Client) (roles, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, setupTimeout, errors.New("the cluster has no leader"))
	defer cancel()
	for {
		cluster, err := cl.Cluster(ctx)
		if err != nil {
			return roles{}, err
		}
		if r := rolesOf(cluster); r.leader != "" {
			return r, nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return roles{}, context.Cause(ctx)
		}
	}
}

// connect returns a client for the measured cluster, and the roles of its nodes.
func connect(ctx context.Context, c *cli.Connection) (*client.Client, roles, error) {
	cl, err := c.RetryingClient(setupTimeout)
	if err != nil {
		return nil, roles{}, err
	}
	access, err := c.ReadAccess()
	if err != nil {
		return nil, roles{}, err
	}
	// The measurements send their load without this client, through package load. So that needs the CA and the credential, too.
	if access != nil {
		trust, err := trustIn(access, c.Server[0])
		if err != nil {
			return nil, roles{}, err
		}
		load.Secure(trust, strings.TrimSpace(access.Key+access.Ticket)) // only one of the two is set
	}
	r, err := findRoles(ctx, cl)
	return cl, r, err
}

func rolesOf(cluster client.Cluster) roles {
	var r roles
	for _, n := range cluster.Nodes {
		if n.ID == cluster.Leader {
			r.leader = hostPort(n.HTTP)
		} else {
			r.followers = append(r.followers, hostPort(n.HTTP))
		}
	}
	return r
}

// trustIn returns the TLS configuration for a server, or nil if its URL is plain HTTP. Without a CA in the access file, the
// system must trust the server's certificate.
func trustIn(access *client.Access, server string) (*tls.Config, error) {
	switch {
	case !isHTTPS(server):
		return nil, nil
	case access.CA == "":
		return &tls.Config{MinVersion: tls.VersionTLS12}, nil
	}
	return client.TrustCA(access.CA)
}

func isHTTPS(server string) bool { return strings.HasPrefix(server, "https:") }

// startCluster starts three nodes for one measurement. If data is empty, they use a temporary directory. If data has
// a cluster of an earlier measurement, that one continues.
func startCluster(ctx context.Context, t *cli.Terminal, data string) (*supervise.Cluster, error) {
	return startLocal(ctx, t, supervise.Local{Data: data})
}

// startLocal starts three nodes and waits until they are ready.
func startLocal(ctx context.Context, t *cli.Terminal, l supervise.Local) (*supervise.Cluster, error) {
	l.Report = func(line string) { fmt.Fprintln(t.Err, line) }
	c, err := l.Start()
	if err != nil {
		return nil, err
	}
	if err := c.Ready(ctx); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// hostPort returns the host and port in a URL. An address without a scheme is returned unchanged.
func hostPort(s string) string {
	if u, err := url.Parse(s); err == nil && u.Host != "" {
		return u.Host
	}
	return strings.TrimSuffix(s, "/")
}

// benchPrefix returns a prefix for run ids that no earlier benchmark used.
func benchPrefix() string { return "bench-" + strings.ToLower(rand.Text()[:8]) }

// benchStart returns the first events of a benchmark's run: its start and an open message. The measured events
// are deltas of that message, so that every check of the grammar takes part.
func benchStart(run string) []byte {
	return fmt.Appendf(nil, `[{"type":"RUN_STARTED","threadId":"bench","runId":%q},{"type":"TEXT_MESSAGE_START","messageId":"m","role":"assistant"}]`, run)
}

// beginRun creates a run for a benchmark. It waits until that succeeds, and this time is not measured.
func beginRun(ctx context.Context, cl *client.Client, run string) error {
	start, err := event.ParseBody(benchStart(run))
	if err != nil {
		return err
	}
	_, err = cl.Append(ctx, event.Batch{Run: event.RunID(run), Producer: &event.Producer{ID: "bench-start"}, Events: start})
	return err
}

// setupTimeout is the timeout for a benchmark's preparation, because the machine may be busy.
const setupTimeout = 30 * time.Second

// jsonHeader is the header of a benchmark's requests.
const jsonHeader = "Content-Type: application/json\r\n"

func eventsPath(run string) string { return "/v1/runs/" + url.PathEscape(run) + "/events" }

// requirePositive takes pairs of a flag's name and its value. It returns an error for the first value that is less than 1.
func requirePositive(flagsAndValues ...any) error {
	for i := 0; i < len(flagsAndValues); i += 2 {
		if flagsAndValues[i+1].(int) < 1 {
			return notPositiveError(flagsAndValues[i].(string))
		}
	}
	return nil
}

func notPositiveError(flag string) error { return fmt.Errorf("--%s must be more than 0", flag) }
