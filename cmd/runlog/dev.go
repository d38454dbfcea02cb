package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/alecthomas/kong"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
)

// devCmd runs a cluster on this machine. It starts, watches and stops three processes, each a `runlog serve`.
// On Linux they also end if this process is killed.
type devCmd struct {
	Data     string `help:"Directory for the nodes' data, their logs and the archive. Default: ${default}." default:"runlog-data" placeholder:"DIR"`
	HTTPPort int    `name:"http-port" help:"HTTP port of the first node. The other nodes use the next two ports." default:"4437"`
	RaftPort int    `name:"raft-port" help:"Raft port of the first node. The other nodes use the next two ports." default:"5437"`

	Origins []gateway.Origin `help:"Origins of frontends that may use the cluster, beside localhost: https://app.example.com" placeholder:"ORIGIN"`

	Prices string `help:"Prices of tokens, in the format of LiteLLM's model_prices_and_context_window.json. Statistics then estimate costs." placeholder:"FILE"`

	Temporary bool `help:"Run one node for tests, with a free port and temporary data, and print \"ready URL\". It ends with the process that has started it. POST /v1/test/skip with {\"ms\":N} moves its time." env:"-"`
}

// Run runs the cluster until ctx is done.
func (c *devCmd) Run(ctx context.Context, t *cli.Terminal, given *kong.Context) error {
	queueLog(t, textLogger) // puts a queue before t.Err, so that a blocked terminal does not stop this process
	// A bad file is reported here, because the nodes would write the error only into their logs.
	priceTable, err := loadPrices(c.Prices)
	if err != nil {
		return cli.UsageError(err.Error())
	}
	// --temporary chooses its own directory and ports, so reject these flags if the user has typed them. Values from a
	// configuration file (p.Resolved) or from the environment are ignored, because they can be meant for other commands.
	if c.Temporary {
		for _, p := range given.Path {
			if p.Flag != nil && !p.Resolved && slices.Contains([]string{"data", "http-port", "raft-port"}, p.Flag.Name) {
				return cli.UsageError("--temporary and --" + p.Flag.Name + " cannot be used together")
			}
		}
		return c.runTemporary(ctx, t, priceTable)
	}
	data, err := filepath.Abs(c.Data)
	if err != nil {
		return err
	}
	group, err := supervise.Local{
		Data: data, HTTPPort: c.HTTPPort, RaftPort: c.RaftPort, ExactPorts: true, Origins: c.Origins, Archive: supervise.ArchiveIn(data),
		Prices: c.Prices,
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
	if err := startArchive(ctx, group); ctx.Err() != nil {
		return group.Stop()
	} else if err != nil { // the cluster is useful without it
		fmt.Fprintf(t.Err, "the archive is off: %s\n", cli.OneLine(err.Error()))
	}
	fmt.Fprintf(t.Out, "ready %s\n", supervise.URLs(group.Nodes, " "))
	fmt.Fprintf(t.Err, "web UI at %s\ndata and logs in %s; Ctrl-C stops all\n", cli.WebUIURL(group.Nodes[0].URL()), group.Dir)
	<-ctx.Done()
	return group.Stop()
}

// startArchive switches the archive on, once for each cluster. So it stays off after "runlog cluster archive off".
func startArchive(ctx context.Context, group *supervise.Cluster) error {
	// The data can be from an older version. Then the cluster needs a moment to raise its level.
	cl, err := client.New(client.Config{Servers: []string{group.Nodes[0].URL()}, RetryFor: 15 * time.Second})
	if err != nil {
		return err
	}
	cluster, err := cl.Cluster(ctx)
	if err != nil {
		return err
	}
	marker := filepath.Join(group.Dir, "archive-started-"+cluster.ClusterID)
	// The empty marker file records that this function has switched the archive on before. A folder of bases (copies of the
	// state) in the archive shows that it was switched on in another way, or by a version without markers. Either is enough.
	for _, proof := range []string{marker, filepath.Join(supervise.ArchiveIn(group.Dir), cluster.ClusterID, "base")} {
		if _, err := os.Stat(proof); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if _, err = cl.SetArchive(ctx, event.ArchiveChange{Enabled: new(true)}); err != nil {
		return err
	}
	return os.WriteFile(marker, nil, 0o644)
}
