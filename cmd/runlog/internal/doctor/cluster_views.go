package doctor

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/census"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// Views compares what each node says with best, the most current view of the cluster. level says whether a disagreement is
// reported as a warning or as a problem. The arguments of r.add are the level, the subject, the advice, and then the finding.
func Views(r *Report, c census.Census, best *client.Cluster, level Level) {
	// The responses come from more than one cluster (split brain).
	if split := c.Split(); split != nil {
		r.add(level, "cluster", census.SplitAdvice, "%s", split.Finding)
		return // only the operator knows which cluster is the right one
	}
	for _, v := range c.Responses {
		compareView(r, v, best, level)
	}
}

// compareView compares the view of one node with best, and reports the first difference.
func compareView(r *Report, v client.ClusterView, best *client.Cluster, level Level) {
	// id names the node that has sent the view. known is that node as best describes it, and self is that node as it describes
	// itself.
	view, id := &v.Cluster, v.Cluster.Node
	known, member := census.Member(best, id)
	self, _ := census.Member(view, id)
	switch {
	case len(view.Nodes) == 0:
		r.add(level, v.Server, "read its log. It needs --join with the URL of a member that runs", "this node has no cluster yet")
	case view.ClusterID != "" && event.Level(view.Level) < event.LevelFloor:
		r.add(level, v.Server, "stop all nodes, upgrade them, and start them without --hold-level",
			"this node has level %d, and this version needs level %d", view.Level, event.LevelFloor)
	case !member:
		r.add(level, v.Server, "stop it, and take its address from all clients. To add it, start it with --join URL",
			"node %s is not a member of the cluster: it was removed, or never added. Its data is out of date", id)
	case census.IsCopy(best, view):
		r.add(level, v.Server, "stop this process, and do not use its data directory again",
			"node %s runs twice: the cluster uses the one at %s, and this is another one", id, known.Raft)
	// A view has AdvertisedRaft if a node's flags give another Raft address than the stored one. If best has it too, [Cluster] has
	// reported it already.
	case self.AdvertisedRaft != "" && known.AdvertisedRaft == "" && self.AdvertisedRaft != known.Raft:
		otherAddress(r, level, id, known.Raft, self.AdvertisedRaft)
	case best.Leader != "" && view.Leader == "":
		r.add(level, v.Server, "allow connections between the Raft addresses, which \"runlog cluster status\" shows",
			"this node is cut off from the leader %s, and its data can be out of date", best.Leader)
	case best.Leader != "" && memberIDs(view) != memberIDs(best):
		r.add(level, v.Server, "if this stays, the nodes began with different --bootstrap lists: runlog cluster remove "+id+", then start it on an empty directory with --join",
			"this node has the members %s, but the leader has %s", memberIDs(view), memberIDs(best))
	case best.Leader != "":
		reportBrokenConnections(r, v, best, level)
	}
}

// reportBrokenConnections reports the members that one node cannot reach, although they work according to best. A "stranger" is a
// member that responds with another data directory than the cluster knows.
func reportBrokenConnections(r *Report, v client.ClusterView, best *client.Cluster, level Level) {
	for _, n := range v.Cluster.Nodes {
		if there, ok := census.Member(best, n.ID); ok && n.Role == "unreachable" && there.Role != "unreachable" && there.Role != "stranger" {
			r.add(level, v.Server, "check the firewall, and the --raft and --advertise-raft of "+n.ID, "this node cannot reach node %s at %s", n.ID, n.Raft)
		}
	}
}

// memberIDs lists the members of a view in alphabetical order.
func memberIDs(c *client.Cluster) string {
	ids := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		ids[i] = n.ID
	}
	slices.Sort(ids)
	return strings.Join(ids, ", ")
}

// otherAddress reports a node whose flags differ from the stored membership.
func otherAddress(r *Report, level Level, id, stored, configured string) {
	r.add(level, "node "+id, "use the old address, or start the node with --join URL instead of --bootstrap, so that the cluster learns the new one",
		"the other nodes know it at %s, and the configuration has %s", stored, configured)
}

// Failures reports the given addresses that have not said to which cluster they belong. [Cluster] reports members that are down.
func Failures(r *Report, failed []client.ClusterView, best *client.Cluster) {
	for _, v := range failed {
		if slices.ContainsFunc(best.Nodes, func(n client.ClusterNode) bool { return strings.HasSuffix(v.Server, "://"+n.HTTP) }) {
			continue
		}
		if dial, ok := errors.AsType[*net.OpError](v.Err); ok && dial.Op == "dial" {
			r.add(Warning, v.Server, "start the node, and read its log. If it was removed, take its address from the list", "no node responds: %v", v.Err)
			continue
		}
		r.add(Problem, v.Server, cmp.Or(cli.TrustAdvice(v.Err), "curl -v "+v.Server+"/v1/cluster"), "the server does not say to which cluster it belongs: %v", v.Err)
	}
}
