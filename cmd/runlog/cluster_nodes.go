package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/internal/address"
)

// clusterAddCmd adds a node to the cluster.
type clusterAddCmd struct {
	ID string `arg:"" type:"word" help:"The node's id."`
	cli.Connection
	Raft  string `help:"The node's address for the other nodes. The node must already listen there." type:"word" required:"" placeholder:"HOST:PORT"`
	HTTP  string `name:"http" help:"The node's address for HTTP." type:"word" placeholder:"HOST:PORT"`
	Voter bool   `help:"Make the node a voter when it has caught up." default:"true" negatable:""`
}

// Run sends the request and waits for the response.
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

// Run sends the request and waits for the response.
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
