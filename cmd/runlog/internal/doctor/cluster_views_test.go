package doctor

import (
	"crypto/x509"
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/census"
	"github.com/runlog/runlog/event"
)

// viewOf returns the view of a node in a healthy cluster that n1 leads.
func viewOf(id string) client.ClusterView {
	c := client.Cluster{ClusterID: "c", Leader: "n1", Node: id, Level: uint64(event.LevelFloor)}
	for _, member := range []string{"n1", "n2", "n3"} {
		c.Nodes = append(c.Nodes, client.ClusterNode{ID: member, Raft: member + ":2", HTTP: member + ":1", Role: "follower", Instance: member})
	}
	return client.ClusterView{Server: "http://" + id + ":1", Cluster: c}
}

func TestViews(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		change func(*client.Cluster) // of the view of n2, which is asked first
		text   string
	}{
		{"healthy", func(*client.Cluster) {}, ""},
		{"an older version", func(c *client.Cluster) { c.Node, c.Level = "", 11 }, fmt.Sprint("has level 11, and this version needs level ", event.LevelFloor)},
		{"two leaders in an election", func(c *client.Cluster) { c.Leader = "n2" }, ""},
		{"cut off", func(c *client.Cluster) { c.Leader = "" }, "cut off from the leader n1"},
		{"a broken link", func(c *client.Cluster) { c.Nodes[2].Role = "unreachable" }, "cannot reach node n3"},
		{"removed", func(c *client.Cluster) { c.Node, c.Leader = "n4", "" }, "n4 is not a member"},
		{"empty", func(c *client.Cluster) { *c = client.Cluster{Node: "n4"} }, "no cluster yet"},
		{"another list", func(c *client.Cluster) { c.Nodes = c.Nodes[:2] }, "has the members n1, n2, but"},
		{"moved", func(c *client.Cluster) { c.Nodes[1].AdvertisedRaft = "new:2" }, "know it at n2:2, and the configuration has new:2"},
		{"a copy", func(c *client.Cluster) { c.Nodes[1].Instance = "other" }, "n2 runs twice"},
		{"another cluster", func(c *client.Cluster) { c.ClusterID = "d" }, "2 different clusters"},
		{"a copy that leads", func(c *client.Cluster) { c.Node, c.Nodes[0].Instance = "n1", "other" }, "different clusters with the same id"},
		{"a copy from before the growth", func(c *client.Cluster) { c.Leader, c.Nodes = "n2", c.Nodes[1:2] }, "different clusters with the same id"},
	} {
		t.Run(c.name, func(t *testing.T) {
			views := census.Of([]client.ClusterView{viewOf("n2"), viewOf("n1")})
			c.change(&views.Responses[0].Cluster)
			var r Report
			best := views.Best("")
			Views(&r, views, &best.Cluster, Problem)
			if c.text != "" {
				expect(t, &r, Problem, c.text)
			}
			if len(r.Findings) != min(len(c.text), 1) {
				t.Errorf("%+v", r.Findings)
			}
		})
	}
}

func TestFailures(t *testing.T) {
	t.Parallel()
	var r Report
	down, best := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, viewOf("n1")
	Failures(&r, []client.ClusterView{
		{Server: "http://n3:1", Err: down}, {Server: "http://gone:1", Err: down}, {Server: "https://foreign:1", Err: x509.UnknownAuthorityError{}},
	}, &best.Cluster)
	expect(t, &r, Warning, "no node responds")
	expect(t, &r, Problem, "does not say to which cluster")
}

// TestOwnView: the check before a start says if the node does not fit the cluster that responds.
func TestOwnView(t *testing.T) {
	t.Parallel()
	best := viewOf("n1")
	for _, c := range []struct {
		node  examinedNode
		level Level
		text  string
	}{
		{examinedNode{id: "n2", clusterID: "d", single: true, joins: true}, Problem, "different clusters"},
		{examinedNode{id: "n2", clusterID: "d"}, Warning, "different clusters"},
		{examinedNode{id: "n4", clusterID: "c"}, Warning, "was removed"},
		{examinedNode{id: "n3", joins: true}, Warning, "is a member already"},
	} {
		var r Report
		c.node.compare(&r, &best.Cluster)
		expect(t, &r, c.level, c.text)
	}
}
