package proptest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// servedView is one thing that nodes serve about a run.
type servedView struct {
	name    string
	route   string // below /v1/runs/{runId}
	members string // the part of the response that counts, as a path of gjson
}

var (
	transcriptView = servedView{"transcript", "/transcript", "messages"}
	toolsView      = servedView{"tool history", "/tools", "toolCalls"}
	stateView      = servedView{"state", "/state", "state"}
	terminalView   = servedView{"terminal status", "", "{status,outcome,result,error.code}"}

	runViews    = []servedView{transcriptView, toolsView, stateView, terminalView}
	branchViews = []servedView{
		{"transcript of the branch", "/transcript?scope=branch", "messages"},
		{"tool history of the branch", "/tools?scope=branch", "toolCalls"},
	}
)

// projections has the JSON of some views of a run.
type projections map[servedView]string

// allNodesServe compares what each node serves with the views in want.
func allNodesServe(c *testcluster.Cluster, id event.RunID, want projections) error {
	views := slices.DeleteFunc(slices.Concat(runViews, branchViews), func(view servedView) bool { return want[view] == "" })
	for node := range c.URLs() {
		got, err := servedBy(c, node, id, views)
		if err != nil {
			return err
		}
		for _, view := range views {
			if w := want[view]; got[view] != w && agentrun.Canonical(got[view]) != agentrun.Canonical(w) {
				return fmt.Errorf("node %d serves another %s:\n got %s\nwant %s", node+1, view.name, got[view], w)
			}
		}
	}
	return nil
}

// servedBy reads views of a run from one node over HTTP. They include every acknowledged write. The ids of runs lack the beginning
// that all runs of the thread share.
func servedBy(c *testcluster.Cluster, node int, id event.RunID, views []servedView) (projections, error) {
	got, query := projections{}, "?consistency=linearizable"
	for _, view := range views {
		a := c.Send(node, http.MethodGet, "/v1/runs/"+string(id)+view.route+query, "")
		if a.Status != http.StatusOK || a.Err != nil {
			return nil, fmt.Errorf("read the %s from node %d: %d %s, error %v", view.name, node+1, a.Status, a.Body, a.Err)
		}
		if got[view] = gjson.Get(a.Body, view.members).Raw; view.members == toolsView.members {
			got[view] = strings.ReplaceAll(agentrun.WithoutPositions(got[view]), `unId":"`+string(id), `unId":"`)
		}
		query = "" // a node never goes back in time
	}
	return got, nil
}
