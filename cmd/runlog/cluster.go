package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/census"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/doctor"
)

// clusterCmd groups the commands for the cluster itself. This file has `cluster status` and `cluster transfer`, and the wait
// for a leader that changes of the members need.
type clusterCmd struct {
	Status    clusterStatusCmd    `cmd:"" help:"Print the nodes, the log entries that each has applied, and the level."`
	Add       clusterAddCmd       `cmd:"" help:"Add a node to the cluster."`
	Remove    clusterRemoveCmd    `cmd:"" help:"Remove a node from the cluster."`
	Transfer  clusterTransferCmd  `cmd:"" help:"Transfer the leadership to another node."`
	Retention clusterRetentionCmd `cmd:"" help:"Print or change how long ended runs are kept."`
	Archive   clusterArchiveCmd   `cmd:"" help:"Print the state of the archive, or switch it on or off."`
	Recover   clusterRecoverCmd   `cmd:"" help:"Make a new cluster from one stopped node, when the quorum is lost for good."`
}

// clusterStatusCmd prints the nodes.
type clusterStatusCmd struct {
	cli.Connection
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run prints the most current view of the cluster. It fails if the addresses belong to different clusters.
func (c *clusterStatusCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	// Ask each server for its view of the cluster, and print the most current one. "" prefers no particular cluster id.
	views, err := census.Take(ctx, cl)
	if err != nil {
		return err
	}
	cluster := views.Best("").Cluster
	if c.Output == "json" {
		err = cli.PrintJSON(t.Out, cluster)
	} else {
		err = printCluster(t, &cluster)
	}
	// Split returns an error if the servers belong to different clusters.
	if split := views.Split(); split != nil {
		return split
	}
	if cluster.Leader == "" {
		fmt.Fprintln(t.Err, "warning: no node that responds knows a leader, so this view can be out of date")
	}
	// Warn of nodes that disagree with the printed view, and of given addresses that have not responded. The default addresses
	// of runlog dev need not all be in use.
	var report doctor.Report
	doctor.Views(&report, views, &cluster, doctor.Warning)
	if !slices.Equal(c.Server, cli.DevServers) {
		doctor.Failures(&report, views.Failed, &cluster)
	}
	for _, f := range report.Findings {
		fmt.Fprintf(t.Err, "warning: %s\n", cli.OneLine(f.Subject+": "+f.Text))
	}
	return err
}

// printCluster prints one line per node, and the cluster's compatibility level, which decides what features it can use.
func printCluster(t *cli.Terminal, cluster *client.Cluster) error {
	leader := cluster.Leader
	if leader == "" {
		leader = "none"
	}
	fmt.Fprintf(t.Out, "cluster %s, leader %s\n\n", cluster.ClusterID, leader)
	tw := tabwriter.NewWriter(t.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "NODE\tROLE\tVOTER\tAPPLIED\tLAG\tHTTP\tRAFT\tVERSION")
	for _, n := range cluster.Nodes {
		fmt.Fprintf(tw, "%s\t%s\t%t\t%d\t%d\t%s\t%s\t%s\n", n.ID, n.Role, n.Voter, n.AppliedIndex, n.Lag, n.HTTP, n.Raft, n.Version)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "\nlevel %d\n", cluster.Level)
	for _, n := range cluster.Nodes {
		if n.HoldsLevel {
			fmt.Fprintf(t.Out, "%s holds the cluster at level %d. To finish an upgrade, restart it without --hold-level.\n", n.ID, cluster.Level)
		}
	}
	printStates(t, cluster)
	return nil
}

// printStates prints a warning if the nodes' states differ, which must never happen.
func printStates(t *cli.Terminal, c *client.Cluster) {
	hashes := map[string]bool{}
	for _, n := range c.Nodes {
		if n.StateHash != "" {
			hashes[n.StateHash] = true
		}
	}
	if len(hashes) < 2 {
		return
	}
	fmt.Fprintf(t.Out, "\nThe nodes' states differ at entry %d:\n", c.ComparedIndex)
	for _, n := range c.Nodes {
		fmt.Fprintf(t.Out, "  %s  %s\n", n.ID, n.StateHash)
	}
}

// clusterTransferCmd transfers the leadership.
type clusterTransferCmd struct{ cli.Connection }

// Run sends the request and waits until another node leads.
func (c *clusterTransferCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.ConnectToOne(ctx, t)
	if err != nil {
		return err
	}
	before, err := cl.Cluster(ctx)
	if err != nil {
		return err
	}
	if err := cl.TransferLeadership(ctx); err != nil {
		return err
	}
	leader, err := nextLeader(ctx, cl, before.Leader)
	if err != nil {
		return fmt.Errorf("%s was asked to hand over: %w", before.Leader, err)
	}
	fmt.Fprintf(t.Out, "leader %s\n", leader)
	return nil
}

// leaderTimeout limits the wait for a leader. An election is much faster.
const leaderTimeout = 10 * time.Second

// nextLeader waits until the client's node knows a leader other than old, and returns its id. Right after a
// transfer this node may know no leader yet, or still the old one.
func nextLeader(ctx context.Context, cl *client.Client, old string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		cluster, err := cl.Cluster(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			return "", err
		case err == nil && cluster.Leader != "" && cluster.Leader != old:
			return cluster.Leader, nil
		}
		select {
		case <-ctx.Done():
			return "", errors.New("the asked node knows no leader: see runlog cluster status")
		case <-tick.C:
			_ = cl.PreferCurrentNode(ctx) // the others may elect a leader without this node
		}
	}
}

// clientWithLeader returns a client when there is a leader. Only the leader can change the members. Without a
// leader such a request would end with an unknown outcome.
func clientWithLeader(ctx context.Context, t *cli.Terminal, c *cli.Connection) (*client.Client, error) {
	cl, err := c.ConnectToOne(ctx, t)
	if err != nil {
		return nil, err
	}
	_, err = nextLeader(ctx, cl, "")
	return cl, err
}
