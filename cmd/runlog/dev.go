package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/gateway"
)

// devCmd runs a cluster on this machine. It starts, watches and stops three processes, each a `runlog serve`.
// On Linux they also end if this process is killed.
type devCmd struct {
	Data     string `help:"Directory for the nodes' data and logs. Default: ${default}." default:"runlog-data" placeholder:"DIR"`
	HTTPPort int    `name:"http-port" help:"HTTP port of the first node. The other nodes use the next two ports." default:"4437"`
	RaftPort int    `name:"raft-port" help:"Raft port of the first node. The other nodes use the next two ports." default:"5437"`

	Origins []gateway.Origin `help:"Origins of web pages that may use the cluster, beside localhost: https://app.example.com" placeholder:"ORIGIN"`
}

// Run runs the cluster until ctx is done.
func (c *devCmd) Run(ctx context.Context, t *cli.Terminal) error {
	group, err := supervise.Local{
		Data: cmp.Or(c.Data, "."), HTTPPort: c.HTTPPort, RaftPort: c.RaftPort, ExactPorts: true, Origins: c.Origins,
		Report: func(line string) { fmt.Fprintln(t.Err, line) },
	}.Start()
	if err != nil {
		return err
	}
	defer group.Stop()
	if err := group.Ready(ctx); err != nil {
		if ctx.Err() != nil {
			return group.Stop() // stopped before it was up
		}
		return err
	}
	fmt.Fprintf(t.Out, "ready %s\n", supervise.URLs(group.Nodes, " "))
	fmt.Fprintf(t.Err, "web page at %s\ndata and logs in %s; Ctrl-C stops all\n", cli.WebPage(group.Nodes[0].URL()), group.Dir)
	<-ctx.Done()
	return group.Stop()
}
