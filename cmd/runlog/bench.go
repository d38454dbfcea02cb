package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// benchCmd groups the measurements. They create their own runs in the cluster, named bench-….
type benchCmd struct {
	Append    benchAppendCmd    `cmd:"" help:"Acknowledged appends per second, and how long each takes."`
	Streams   benchStreamsCmd   `cmd:"" help:"Appends to Durable Streams, at any server of the protocol."`
	Tail      benchTailCmd      `cmd:"" help:"How long a single event takes to reach a reader on a follower."`
	Readers   benchReadersCmd   `cmd:"" help:"What many live readers of one run cost, and whether they delay appends to other runs."`
	Length    benchLengthCmd    `cmd:"" help:"Whether appends to a long run are slower than to a short one."`
	Growth    benchGrowthCmd    `cmd:"" help:"How the speed of appends changes while runs, events, readers or leases grow."`
	Capacity  benchCapacityCmd  `cmd:"" help:"What open runs, appends and readers cost a node in memory, disk and CPU."`
	Sustained benchSustainedCmd `cmd:"" help:"Speed and memory of a new cluster under a long, steady load."`
	Floor     benchFloorCmd     `cmd:"" help:"How long the round trips and syncs of one append take on this machine."`
}

// roles has the addresses of a cluster's leader and followers, as host:port.
type roles struct {
	leader    string
	followers []string
}

// findRoles asks the cluster for its leader. During an election it waits.
func findRoles(ctx context.Context, cl *client.Client) (roles, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, benchPatience, errors.New("the cluster has no leader"))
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

// benched returns a client for the measured cluster, and the roles of its nodes.
func (c *connection) benched(ctx context.Context) (*client.Client, roles, error) {
	cl, err := c.patient(benchPatience)
	if err != nil {
		return nil, roles{}, err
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

// benchCluster starts three nodes for one measurement. If data is empty, they use a temporary directory, which
// stop removes. If data has a cluster of an earlier measurement, that one continues. stop can be called twice.
func benchCluster(ctx context.Context, t *terminal, data string) (nodes []supervise.Node, stop func() error, err error) {
	dir, remove, err := dataDirectory(data, "runlog-bench-")
	if err != nil {
		return nil, nil, err
	}
	lock, err := lockDir(dir, "a cluster")
	if err != nil {
		remove()
		return nil, nil, err
	}
	nodes = localNodes(dir, 0, 0)
	var group *supervise.Group
	if err = errors.Join(anyPorts(nodes), keepRaft(nodes)); err == nil {
		group, err = startGroup(nodes, func(line string) { fmt.Fprintln(t.err, line) })
	}
	if err != nil {
		remove()
		return nil, nil, errors.Join(err, lock.unlock())
	}
	stop = sync.OnceValue(func() error {
		defer remove()
		return errors.Join(group.Stop(), lock.unlock())
	})
	if err := ready(ctx, group); err != nil {
		return nil, nil, errors.Join(err, stop())
	}
	return nodes, stop, nil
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

// benchPatience is the time for a benchmark's preparation, because the machine may be busy.
const benchPatience = 30 * time.Second

// jsonHeader is the header of a benchmark's requests.
const jsonHeader = "Content-Type: application/json\r\n"

func eventsPath(run string) string { return "/v1/runs/" + url.PathEscape(run) + "/events" }

// positives returns the error of the first flag whose value is less than 1.
func positives(flagsAndValues ...any) error {
	for i := 0; i < len(flagsAndValues); i += 2 {
		if flagsAndValues[i+1].(int) < 1 {
			return positive(flagsAndValues[i].(string))
		}
	}
	return nil
}

func positive(flag string) error { return fmt.Errorf("--%s must be more than 0", flag) }
