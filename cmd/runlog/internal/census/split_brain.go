package census

import (
	"context"
	"fmt"
	"strings"

	"github.com/runlog/runlog/client"
)

// A Census has the response of each server to a request for its view of the cluster: the cluster's id, its leader and its
// members. This file finds views that cannot come from one cluster.

// SplitError reports a split brain: the given servers do not share one log.
type SplitError struct{ Finding string }

// SplitAdvice says what to do about a [SplitError].
const SplitAdvice = "check the addresses. Clusters are never merged, so you lose the writes of the one that you give up. " +
	"Save each with \"runlog backup --server URL\". Then stop the nodes that you give up, move their data directories away, and start them with --join. " +
	"See \"Split brain\" in the guide to repairs"

// Error returns the finding and the advice.
func (e *SplitError) Error() string { return e.Finding + ". Next: " + SplitAdvice }

// RequireOne returns a [SplitError] if two of the client's servers respond for different clusters that have a leader. A
// change would reach only one of them. It leaves all other errors to the next request.
func RequireOne(ctx context.Context, cl *client.Client) error {
	var withLeader Census
	for _, v := range cl.ClusterViews(ctx) {
		if v.Cluster.Leader != "" {
			withLeader.Responses = append(withLeader.Responses, v)
		}
	}
	if split := withLeader.Split(); split != nil {
		return split
	}
	return nil
}

// Split returns nil if all responses can come from one cluster.
func (c Census) Split() *SplitError {
	var ids []string
	servers := map[string][]string{}
	for _, v := range c.Responses {
		if id := v.Cluster.ClusterID; id != "" {
			servers[id] = append(servers[id], v.Server)
			if len(servers[id]) == 1 {
				ids = append(ids, id)
			}
		}
	}
	if len(ids) > 1 {
		clusters := make([]string, len(ids))
		for i, id := range ids {
			clusters[i] = fmt.Sprintf("cluster %s at %s", id, strings.Join(servers[id], ", "))
		}
		return &SplitError{fmt.Sprintf("the addresses belong to %d different clusters: %s", len(ids), strings.Join(clusters, "; "))}
	}
	for _, a := range c.Responses {
		for _, b := range c.Responses {
			if leadsWithout(&a.Cluster, &b.Cluster) {
				return &SplitError{fmt.Sprintf("%s and %s belong to different clusters with the same id, and both have a leader. "+
					"One of them runs on a copy of a data directory", a.Server, b.Server)}
			}
		}
	}
	return nil
}

// leadsWithout reports whether both views come from leaders, and the process of b is not a member of the cluster of a. During an election,
// two members can call themselves the leader for a moment, but they know each other.
func leadsWithout(a, b *client.Cluster) bool {
	if !leads(a) || !leads(b) {
		return false
	}
	_, member := Member(a, b.Node)
	return !member || IsCopy(a, b)
}

// IsCopy reports whether the node that has sent view runs twice, and the cluster uses the other process. A node gets a random
// Instance at each start, which tells the two processes apart.
func IsCopy(cluster, view *client.Cluster) bool {
	known, _ := Member(cluster, view.Node)
	self, _ := Member(view, view.Node)
	return known.Instance != "" && self.Instance != "" && known.Instance != self.Instance
}
