package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/offline"
)

// clusterAddCmd adds a node to the cluster.
type clusterAddCmd struct {
	ID string `arg:"" type:"word" help:"The node's id."`
	cli.Connection
	Raft  string `help:"The node's address for the other nodes. The node must already listen there." type:"word" required:"" placeholder:"HOST:PORT"`
	HTTP  string `name:"http" help:"The node's address for HTTP." type:"word" placeholder:"HOST:PORT"`
	Voter bool   `help:"Make the node a voter when it has caught up." default:"true" negatable:""`
}

// Run sends the request and waits for the answer.
func (c *clusterAddCmd) Run(ctx context.Context, t *cli.Terminal) error {
	err := errors.Join(checkNodeID(c.ID), address.Check(c.Raft))
	if c.HTTP != "" {
		err = errors.Join(err, address.Check(c.HTTP))
	}
	if err != nil {
		return cli.UsageError(err.Error())
	}
	cl, err := clientWithLeader(ctx, t, &c.Connection)
	if err != nil {
		return err
	}
	if _, err := cl.AddNode(ctx, client.NewNode{ID: c.ID, Raft: c.Raft, HTTP: c.HTTP, Voter: c.Voter}); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "added %s\n", cli.OneLine(c.ID))
	return nil
}

// clusterRemoveCmd removes a node from the cluster.
type clusterRemoveCmd struct {
	ID string `arg:"" type:"word" help:"The node's id."`
	cli.Connection
}

// Run sends the request and waits for the answer.
func (c *clusterRemoveCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := clientWithLeader(ctx, t, &c.Connection)
	if err != nil {
		return err
	}
	if err := cl.RemoveNode(ctx, c.ID); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "removed %s\n", cli.OneLine(c.ID))
	return nil
}

// clusterRecoverCmd makes a new cluster from one stopped node.
type clusterRecoverCmd struct {
	ID   string `help:"The node's id." type:"word" required:"" placeholder:"n1"`
	Data string `help:"Directory of the stopped node's data." required:"" placeholder:"DIR"`
	Raft string `help:"The node's address for other nodes, the same as its serve --raft." type:"word" default:"127.0.0.1:5437" placeholder:"HOST:PORT"`
	Yes  bool   `help:"Confirm that the other nodes are lost and will never be started again." required:""`
}

// Run checks the node's state, changes its log, and prints the next steps.
func (c *clusterRecoverCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if err := address.Check(c.Raft); err != nil {
		return cli.UsageError("--raft " + err.Error())
	}
	lock, err := dirlock.TakeStopped(c.Data)
	if err != nil {
		return err
	}
	defer lock.Release()
	state, err := stored.VerifyState(ctx, filepath.Join(c.Data, "state"))
	if err != nil {
		return err
	}
	id := datadir.NewID()
	last, err := offline.Recover(c.Data, c.ID, c.Raft, id)
	if err == nil {
		err = datadir.Origin{ClusterID: id, From: state.ClusterID, Index: last, Recovered: true}.Write(c.Data)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "node %s is a cluster of its own: %s, was %s. Its log of %d entries is kept (%d of them are in its state).\n",
		cli.OneLine(c.ID), id, cli.OneLine(state.ClusterID), last, state.Index)
	fmt.Fprintln(t.Out, "Start it as before, then start new nodes on empty directories with --join.")
	return nil
}
