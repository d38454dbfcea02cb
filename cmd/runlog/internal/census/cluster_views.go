package census

import (
	"cmp"
	"context"
	"slices"

	"github.com/runlog/runlog/client"
)

// Census has the result of asking each server of a client for its view of the cluster.
type Census struct {
	Responses []client.ClusterView
	Failed    []client.ClusterView
}

// Take asks each server. If none responds, it retries as long as the client does, and then returns the client's error.
func Take(ctx context.Context, cl *client.Client) (Census, error) {
	c := Of(cl.ClusterViews(ctx))
	if len(c.Responses) > 0 {
		return c, nil
	}
	// Cluster is the call that retries. Once it succeeds, a server responds, so ask all of them again.
	if _, err := cl.Cluster(ctx); err != nil {
		return c, err
	}
	if c = Of(cl.ClusterViews(ctx)); len(c.Responses) == 0 {
		return c, c.Failed[0].Err
	}
	return c, nil
}

// Of sorts views into responses and failures.
func Of(views []client.ClusterView) (c Census) {
	for _, v := range views {
		if v.Err == nil {
			c.Responses = append(c.Responses, v)
		} else {
			c.Failed = append(c.Failed, v)
		}
	}
	return c
}

// Best returns the most current view of a cluster: that of its leader, or else of a node that knows the leader, or else
// of the node that has seen the most entries. If no node responds for clusterID, it takes any cluster. There must be a response.
func (c Census) Best(clusterID string) client.ClusterView {
	return slices.MaxFunc(c.Responses, func(a, b client.ClusterView) int {
		x, y := &a.Cluster, &b.Cluster
		return cmp.Or(
			prefer(clusterID != "" && x.ClusterID == clusterID, clusterID != "" && y.ClusterID == clusterID),
			prefer(leads(x), leads(y)),
			prefer(knowsLeader(x), knowsLeader(y)),
			cmp.Compare(applied(x), applied(y)),
			cmp.Compare(len(x.Nodes), len(y.Nodes)),
		)
	})
}

// prefer compares two values, of which true is the larger one.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// leads reports whether a view is that of a leader.
func leads(c *client.Cluster) bool { return c.Leader != "" && c.Leader == c.Node }

// knowsLeader reports whether a view has a leader among its members.
func knowsLeader(c *client.Cluster) bool {
	_, member := Member(c, c.Leader)
	return member
}

// applied returns the last entry that the responding node has applied, or 0 if that is unknown.
func applied(c *client.Cluster) uint64 {
	self, _ := Member(c, c.Node)
	return self.AppliedIndex
}

// Member returns the member of that id in a view.
func Member(c *client.Cluster, id string) (client.ClusterNode, bool) {
	i := slices.IndexFunc(c.Nodes, func(n client.ClusterNode) bool { return n.ID == id })
	if i < 0 {
		return client.ClusterNode{}, false
	}
	return c.Nodes[i], true
}
