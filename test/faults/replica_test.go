//go:build e2e

package faults

import (
	"context"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// replica reads from one node, after the last fault.
type replica struct {
	cluster *cluster
	node    *member
	client  *client.Client
}

func (c *cluster) replicaOn(n *member) replica {
	return replica{c, n, newClient(c.t, client.Config{Servers: []string{n.URL()}, RetryFor: settles})}
}

// readAll returns all events of a run. A read may fail only if a harmed node stops, and it must succeed after the repair.
func (r replica) readAll(run event.RunID) []event.Record {
	all, err := r.read(run)
	if err != nil && r.node.harmed {
		await.Until(r.cluster.t, r.node.ID+" stops after the error "+err.Error(), func() bool { return !r.node.Running() })
		r.cluster.mend(r.node)
		all, err = r.read(run)
	}
	if err != nil {
		r.cluster.t.Errorf("%s cannot be read in the end: %v", run, err)
	}
	return all
}

func (r replica) read(run event.RunID) (all []event.Record, _ error) {
	for {
		page, err := r.client.Events(context.Background(), run, client.EventsQuery{From: event.Offset(len(all)), Limit: 10_000, Linearizable: true})
		if all = append(all, page.Records...); err != nil || len(page.Records) == 0 || len(all) >= int(page.Tail) {
			return all, err
		}
	}
}
