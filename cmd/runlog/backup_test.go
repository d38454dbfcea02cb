package main

import (
	"context"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/client"
)

// backedUp waits until the archive has all ended runs in packs of the cluster itself, or, with the argument "log", only
// all entries. It uses the access file in RUNLOG_ACCESS, which must name one node.
func backedUp(ts *testscript.TestScript, neg bool, args []string) {
	access, err := client.ReadAccess(ts.MkAbs(ts.Getenv("RUNLOG_ACCESS")))
	ts.Check(err)
	cl, err := client.New(client.Config{Servers: access.Servers, Access: access, RetryFor: time.Minute})
	ts.Check(err)
	poll(ts, "the archive stays behind", func() bool {
		s, err := cl.Archive(context.Background())
		ts.Check(err)
		cluster, err := cl.Cluster(context.Background())
		ts.Check(err)
		return s.BackedUpIndex >= cluster.Nodes[0].AppliedIndex && (len(args) > 0 || s.WaitingRuns+s.InheritedPacks == 0)
	})
}
