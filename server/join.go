package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/sleep"
)

// joinEvery is the time between attempts to join a cluster.
const joinEvery = time.Second

// join asks the cluster at c.Join to add this node with its current addresses. It retries until it succeeds,
// because a cluster that does not answer may start later. If the cluster rejects the node, the node stops: it
// would never get any work.
func (n *Node) join(ctx context.Context) {
	c := n.cfg
	trust, err := c.Security.Trust(c.JoinAccess)
	var cl *client.Client
	if err == nil {
		cl, err = client.New(client.Config{Servers: c.Join, RetryFor: 5 * time.Second, TLS: trust, Access: c.JoinAccess})
	}
	if err != nil {
		n.fail(fmt.Errorf("join: %w", err))
		return
	}
	spec := client.NewNode{ID: c.ID, Raft: c.AdvertiseRaft, HTTP: c.AdvertiseHTTP, Voter: !c.NonVoter}
	for ctx.Err() == nil {
		err := n.joinOnce(ctx, cl, spec)
		if err == nil {
			c.log.Info("joined")
			return
		}
		var refusal *client.Problem
		if errors.As(err, &refusal) && refusal.Status >= 400 && refusal.Status < 500 && refusal.Status != 429 && !errors.Is(err, client.ErrUnavailable) {
			n.fail(fmt.Errorf("join: %w", err))
			return
		}
		attrs := []any{"error", err}
		if next := c.Advise(err); next != "" {
			attrs = append(attrs, "next", next)
		}
		c.log.Warn("cannot join yet", attrs...)
		sleep.For(ctx, joinEvery)
	}
}

func (n *Node) joinOnce(ctx context.Context, cl *client.Client, spec client.NewNode) error {
	cluster, err := cl.Cluster(ctx)
	var refusal *client.Problem
	if errors.As(err, &refusal) && refusal.Code == "forbidden" {
		err = nil // a key with operate can add nodes, but not see them. The leader compares the clusters, too
	}
	if err != nil {
		return err
	}
	if mine := n.raft.Status().ClusterID; mine != "" && cluster.ClusterID != "" && mine != cluster.ClusterID {
		return &client.Problem{Status: 409, Code: "node_refused",
			Detail: fmt.Sprintf("this node's data is of cluster %s, but the cluster to join is %s", mine, cluster.ClusterID)}
	}
	_, err = cl.AddNode(ctx, spec)
	return err
}
