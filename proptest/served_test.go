package proptest

import (
	"fmt"
	"net/http"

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

	servedViews = []servedView{transcriptView, toolsView, stateView, terminalView}
)

// projections has the JSON of some views of a run.
type projections map[servedView]string

// allNodesServe compares what each node serves with the views in want.
func allNodesServe(c *testcluster.Cluster, id event.RunID, want projections) error {
	for node := range c.URLs() {
		got, err := servedBy(c, node, id)
		if err != nil {
			return err
		}
		for _, view := range servedViews {
			if w, known := want[view]; known && got[view] != w && agentrun.Canonical(got[view]) != agentrun.Canonical(w) {
				return fmt.Errorf("node %d serves another %s:\n got %s\nwant %s", node+1, view.name, got[view], w)
			}
		}
	}
	return nil
}

// servedBy reads all views of a run from one node over HTTP. They include every acknowledged write.
func servedBy(c *testcluster.Cluster, node int, id event.RunID) (projections, error) {
	got, query := projections{}, "?consistency=linearizable"
	for _, view := range servedViews {
		a := c.Send(node, http.MethodGet, "/v1/runs/"+string(id)+view.route+query, "")
		if a.Status != http.StatusOK || a.Err != nil {
			return nil, fmt.Errorf("read the %s from node %d: %d %s, error %v", view.name, node+1, a.Status, a.Body, a.Err)
		}
		got[view] = gjson.Get(a.Body, view.members).Raw
		query = "" // a node never goes back in time
	}
	got[toolsView] = agentrun.WithoutPositions(got[toolsView])
	return got, nil
}
