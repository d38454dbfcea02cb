//go:build e2e

package faults

import (
	"context"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// replica reads from one node, after the last fault.
type replica struct {
	cluster *cluster
	node    *member
	client  *client.Client
	harmed  bool // a read can find damage, and stop the node. That read must succeed after the repair
}

func (c *cluster) replicaOn(n *member) replica {
	patience := settles
	if n.harmed {
		patience = time.Second
	}
	return replica{c, n, newClient(c.t, client.Config{Servers: []string{n.URL()}, RetryFor: patience}), n.harmed}
}

func (r replica) readAll(run event.RunID) (all []event.Record) {
	read := func(ctx context.Context) error {
		for {
			page, err := r.client.Events(ctx, run, client.EventsQuery{From: event.Offset(len(all)), Limit: 10_000, Read: client.Read{Linearizable: true}})
			if all = append(all, page.Records...); err != nil || len(page.Records) == 0 || len(all) >= int(page.Tail) {
				return err
			}
		}
	}
	if r.harmed {
		r.cluster.persist("read "+string(run), read)
	} else if err := read(context.Background()); err != nil {
		r.cluster.t.Errorf("%s cannot be read in the end: %v", run, err)
	}
	return all
}
