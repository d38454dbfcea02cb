package doctor

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/mocknode"
)

// readyNode responds as a ready node with a view.
func readyNode(view *client.Cluster) http.HandlerFunc {
	return mocknode.WithLevel(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/cluster":
			_ = json.NewEncoder(w).Encode(view)
		case "/readyz":
			_, _ = io.WriteString(w, `{"ready":true,"checks":[{"name":"leader","ok":true}]}`)
		default: // no archive, and no paused agents
			_, _ = io.WriteString(w, `{"paused":false}`)
		}
	})
}

// The members advertise addresses that work only in their own network, and doctor runs outside of it.
func TestFromAnotherNetwork(t *testing.T) {
	t.Parallel()
	hangUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	otherCluster := viewOf("n2").Cluster
	otherCluster.ClusterID = "other"
	for _, c := range []struct {
		name                       string
		advertised                 http.HandlerFunc // what this machine finds at the advertised addresses
		given                      []string
		down                       string
		ready, unchecked, problems int
	}{
		{name: "published ports", advertised: hangUp, given: []string{"n1", "n2", "n3"}, ready: 3},
		{name: "a forwarded port", advertised: hangUp, given: []string{"n2"}, ready: 1, unchecked: 2},
		{name: "another server", advertised: http.NotFound, given: []string{"n1"}, ready: 1, unchecked: 2},
		{name: "another cluster", advertised: readyNode(&otherCluster), given: []string{"n3"}, ready: 1, unchecked: 2},
		{name: "a member is down", advertised: hangUp, given: []string{"n1"}, down: "n3", ready: 1, unchecked: 1, problems: 1},
		{name: "a given address fails", advertised: hangUp, given: []string{"n1", "advertised n2"}, ready: 1, unchecked: 1, problems: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var e Examination
			listen := func(name string, h http.Handler) string {
				s := httptest.NewServer(h)
				t.Cleanup(s.Close)
				if slices.Contains(c.given, name) {
					e.Servers = append(e.Servers, s.URL)
				}
				return s.Listener.Addr().String()
			}
			members := viewOf("n1").Cluster.Nodes
			for i, n := range members {
				members[i].HTTP, members[i].Voter = listen("advertised "+n.ID, c.advertised), true
				if n.ID == c.down {
					members[i].Role = "unreachable"
				}
			}
			for _, n := range members {
				listen(n.ID, readyNode(&client.Cluster{ClusterID: "c", Leader: "n1", Node: n.ID, Nodes: members, Level: uint64(event.LevelFloor)}))
			}
			e.Cluster(t.Context(), Problem)
			var text strings.Builder
			e.Report.Print(&text, strings.Clone)
			if got := text.String(); strings.Count(got, "serves requests") != c.ready || strings.Count(got, "not checked") != c.unchecked || e.Report.Count(Problem) != c.problems {
				t.Errorf("want %d ready, %d not checked and %d problems:\n%s", c.ready, c.unchecked, c.problems, got)
			}
		})
	}
}
