package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/internal/sleep"
)

// claimsCmd measures claims and appends in three new clusters: without other runs, beside runs that have hosts, and beside
// as many runs that wait.
type claimsCmd struct {
	Runs     int           `help:"Other runs in the cluster." default:"100000"`
	Starts   int           `help:"New runs for the idle host." default:"300"`
	Writers  int           `help:"Hosts that claim, and writers that append." default:"16"`
	Duration time.Duration `help:"How long each measurement takes." default:"5s"`
	Via      string        `help:"The node that gets the requests: leader or follower." enum:"leader,follower" default:"leader"`
	Output   string        `short:"o" enum:"text,json" default:"text" help:"text, or json with one cluster per line."`
}

// Validate rejects values with which nothing would be measured.
func (c *claimsCmd) Validate() error {
	return requirePositive("runs", c.Runs, "starts", c.Starts, "writers", c.Writers, "duration", int(c.Duration))
}

// claimsPoint has the results of one cluster:
//
//   - Beside names its other runs.
//   - Start is the median time from the creation of a run until an idle host has it, and Append that of one append. The
//     column RATIO is Start divided by Append.
//   - The memory is the growth for each of the other runs.
//   - The CPU is in cores, while no requests come.
type claimsPoint struct {
	Beside         string        `json:"beside"`
	Start          time.Duration `json:"startP50Ns"`
	Append         time.Duration `json:"appendP50Ns"`
	Claims         float64       `json:"claimsPerSecond"`
	Appends        float64       `json:"appendsPerSecond"`
	LeaderMemory   int64         `json:"leaderBytesPerRun"`
	FollowerMemory int64         `json:"followerBytesPerRun"`
	LeaderCPU      float64       `json:"leaderCores"`
	FollowerCPU    float64       `json:"followerCores"`
}

// Run measures one cluster after the other.
func (c *claimsCmd) Run(ctx context.Context, t *cli.Terminal) error {
	tw := tabwriter.NewWriter(t.Out, 0, 0, 2, ' ', 0)
	if c.Output == "text" {
		fmt.Fprintln(tw, "BESIDE\tSTART\tAPPEND\tRATIO\tCLAIMS/S\tAPPENDS/S\tBYTES/RUN: LEADER\tFOLLOWER\tIDLE CORES: LEADER\tFOLLOWER")
	}
	for _, others := range []backlog{
		{"no other runs", 0, nil},
		{grouped(c.Runs) + " runs with hosts", c.Runs, hostedRun},
		{grouped(c.Runs) + " waiting runs", c.Runs, waitingRun},
	} {
		p, err := c.measure(ctx, t, others)
		if err == nil && c.Output == "json" {
			err = cli.PrintJSONLine(t.Out, p)
		} else if err == nil {
			fmt.Fprintf(tw, "%s\t%s\t%s\t%.1f\t%s\t%s\t%d\t%d\t%.3f\t%.3f\n", p.Beside, inMilliseconds(p.Start), inMilliseconds(p.Append),
				float64(p.Start)/float64(p.Append), perSecond(p.Claims), perSecond(p.Appends), p.LeaderMemory, p.FollowerMemory, p.LeaderCPU, p.FollowerCPU)
		}
		if err != nil {
			return errors.Join(err, tw.Flush())
		}
	}
	return tw.Flush()
}

func (c *claimsCmd) measure(ctx context.Context, t *cli.Terminal, others backlog) (p claimsPoint, err error) {
	cluster, err := startCluster(ctx, t, "")
	if err != nil {
		return p, err
	}
	defer func() { err = cmp.Or(err, context.Cause(ctx), cluster.Stop()) }()
	nodeRoles, nodeMeter, err := meterOf(ctx, cluster.Nodes)
	if err != nil {
		return p, err
	}
	addr := map[string]string{"leader": nodeRoles.leader, "follower": nodeRoles.followers[0]}[c.Via]
	hosts, err := newClaimingHosts(addr)
	if err != nil {
		return p, err
	}
	if p, err = c.costOf(ctx, others, nodeRoles.leader, nodeMeter); err != nil {
		return p, err
	}
	if p.Start, p.Append, err = hosts.starts(ctx, c.Starts); err != nil {
		return p, err
	}
	if err := hosts.createRuns(ctx, c.Writers); err != nil {
		return p, err
	}
	if p.Claims, err = hosts.claimsPerSecond(ctx, c.Writers, c.Duration); err != nil {
		return p, err
	}
	appends, err := (&appendCmd{Size: eventBytes, Batch: 1, Duration: c.Duration}).measure(ctx, hosts.client, c.Writers, []string{addr})
	p.Appends = appends.PerSecond
	return p, cmp.Or(err, firstError(appends))
}

// meterOf returns the roles in a new cluster, and a meter for its nodes.
func meterOf(ctx context.Context, nodes []supervise.Node) (roles, *meter, error) {
	cl, err := client.New(client.Config{Servers: []string{nodes[0].URL()}, RetryFor: setupTimeout})
	if err != nil {
		return roles{}, nil, err
	}
	r, err := findRoles(ctx, cl)
	if err != nil {
		return r, nil, err
	}
	m, err := newMeter(nodes, r)
	return r, m, err
}

// costOf creates the other runs, and measures the nodes while nothing happens.
func (c *claimsCmd) costOf(ctx context.Context, others backlog, leader string, m *meter) (claimsPoint, error) {
	leaderBefore, followerBefore := load.AnonymousBytes(m.leader), load.AnonymousBytes(m.follower)
	if err := others.create(ctx, leader); err != nil {
		return claimsPoint{}, err
	}
	sleep.For(ctx, 2*c.Duration) // the nodes write what is in memory
	idle := m.during("", func() { sleep.For(ctx, c.Duration) })
	p := claimsPoint{Beside: others.name, LeaderCPU: idle.LeaderCPU, FollowerCPU: idle.FollowerCPU}
	if n := int64(others.count); n > 0 {
		p.LeaderMemory, p.FollowerMemory = (load.AnonymousBytes(m.leader)-leaderBefore)/n, (load.AnonymousBytes(m.follower)-followerBefore)/n
	}
	return p, nil
}

func firstError(r load.Result) error {
	if r.Errors > 0 {
		return errors.New(r.FirstErr)
	}
	return nil
}
