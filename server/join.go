package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/datadir"
)

// How a node with Config.Join gets added to an existing cluster.

// joinEvery is the time between attempts to join a cluster.
const joinEvery = time.Second

// join asks the cluster at c.Join to add this node with its current addresses. It retries until it succeeds,
// because a cluster that does not respond may start later. If the cluster rejects the node, the node stops: it
// would never get any work.
func (n *Node) join(ctx context.Context) {
	c := n.cfg
	trust, err := c.Security.Trust(c.JoinAccess)
	config := client.Config{Servers: c.Join, RetryFor: 5 * time.Second, TLS: trust, Access: c.JoinAccess, MinLevel: event.LevelFloor}
	var allServers *client.Client // a client for all servers in c.Join
	if err == nil {
		allServers, err = client.New(config)
	}
	if err != nil {
		n.fail(fmt.Errorf("join: %w", err))
		return
	}
	// A member with an outdated c.Join can retry for ever, so its warnings are limited.
	warnings := rate.Sometimes{First: 5, Interval: warnEvery}
	for ctx.Err() == nil {
		final, err := n.joinOnce(ctx, allServers, config)
		if err == nil {
			n.log.Info("joined")
			return
		}
		if final {
			n.fail(fmt.Errorf("join: %w", err))
			return
		}
		attrs := []any{"error", err}
		if next := n.hooks.Advise(err); next != "" {
			attrs = append(attrs, "next", next)
		}
		warnings.Do(func() { n.log.Warn("cannot join yet", attrs...) })
		sleep.For(ctx, joinEvery)
	}
}

// joinOnce makes one attempt. final says that the node must stop, because a further attempt would fail in the same way.
//
// For a new node, each rejection is final. But a node that is or was in a cluster with other members may be restarted with a
// Config.Join that is out of date, and must keep running. For such a member, only a rejection by its own cluster is final.
func (n *Node) joinOnce(ctx context.Context, allServers *client.Client, config client.Config) (final bool, err error) {
	// The cluster id comes from the Raft node. After a restore, that node has the new id before the state machine has it.
	localView, err := n.raft.Cluster(ctx)
	if err != nil {
		return false, err
	}
	c, clusterID, views := n.cfg, localView.ClusterID, allServers.ClusterViews(ctx)
	// A member has data, and so a cluster id, and has not always been alone in its cluster.
	member := clusterID != "" && !datadir.Alone(c.Dir)
	targets, otherCluster := sortTargets(views, clusterID)
	switch {
	case otherCluster != nil && (!member || len(targets) == 0):
		// A listed server belongs to another cluster. What follows depends on this node:
		//
		//   - It has no data: it tries again later.
		//   - It has data, and was always alone: it stops, because clusters are never merged.
		//   - It is a member: it gets here only if it has no other server to ask, and tries again later.
		return !member && clusterID != "", otherCluster
	case len(targets) == 0:
		// No server can be used. The call Cluster retries for a moment, and so returns the clearest cause.
		if _, err := allServers.Cluster(ctx); err != nil && !isForbidden(err) {
			return !member && isRejection(err), err
		}
		return false, errors.New("no node has responded in time")
	}
	config.Servers = targets
	cl, err := client.New(config)
	if err == nil {
		_, err = cl.AddNode(ctx, client.NewNode{ID: c.ID, Raft: c.AdvertiseRaft, HTTP: c.AdvertiseHTTP, Voter: !c.NonVoter})
	}
	reachedOwnCluster := slices.ContainsFunc(views, func(v client.ClusterView) bool { return v.Cluster.ClusterID == clusterID })
	return isRejection(err) && (!member || reachedOwnCluster), err
}

// sortTargets returns the servers through which a node can join, first those that know a leader. clusterID is the node's own
// cluster, or "" for a node without data. Such a node wants the first cluster that a server names. otherCluster is set if a server
// belongs to another cluster than the wanted one.
func sortTargets(views []client.ClusterView, clusterID string) (targets []string, otherCluster error) {
	wanted := clusterID
	for _, v := range views {
		theirs := v.Cluster.ClusterID
		wanted = cmp.Or(wanted, theirs)
		switch {
		case isForbidden(v.Err):
			// The key may not read the cluster's description, but may still be able to add a node.
			targets = append(targets, v.Server)
		case v.Err != nil: // the server has failed, and is left out
		case theirs != "" && theirs != wanted && clusterID == "":
			otherCluster = fmt.Errorf("--join names nodes of two clusters, %s and %s: run runlog doctor with all addresses", wanted, theirs)
		case theirs != "" && theirs != wanted:
			otherCluster = fmt.Errorf("this node's data is of cluster %s, but the cluster to join is %s. Clusters are never merged. To keep this node's cluster, correct or remove --join. "+
				"To give up the writes of this node, keep its data directory as a backup, and start the node on an empty one", clusterID, theirs)
		case v.Cluster.Leader != "":
			targets = slices.Insert(targets, 0, v.Server)
		default:
			targets = append(targets, v.Server)
		}
	}
	return targets, otherCluster
}

// isForbidden reports whether the cluster knows this node's access key, but the key lacks the permission for the request. A key
// that may not read the cluster's description can still have the permission "operate", which allows it to add nodes.
func isForbidden(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Code == "forbidden"
}

// isUnreachable reports whether the leader and this node cannot reach each other. That can pass: for example, the DNS name of a new
// pod may not resolve yet.
func isUnreachable(p *client.Problem) bool {
	var fields struct{ Unreachable bool }
	return json.Unmarshal(p.Raw, &fields) == nil && fields.Unreachable
}

// isRejection reports whether a node has rejected a request, and would reject it again.
func isRejection(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Status >= 400 && p.Status < 500 && p.Status != 429 && !isUnreachable(p) && !errors.Is(err, client.ErrUnavailable)
}
