package proptest

import (
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// threeNodes is a cluster as its hosts and readers reach it: over HTTP.
type threeNodes struct {
	cluster *testcluster.Cluster
	client  *client.Client
}

// onThreeNodes runs a check with a new cluster in virtual time. It returns the check's error and does not fail t with it,
// so that rapid can go on to shrink the case.
func onThreeNodes(t *testing.T, check func(threeNodes) error) (err error) {
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, checkpointsOnLastNode)
		transport := c.Transport()
		transport.MaxIdleConnsPerHost, transport.DisableCompression = 2*plansAtOnce, true
		c.HTTP = &http.Client{Transport: transport} // no node restarts, so requests can share connections
		err = check(threeNodes{c, c.Client(client.Config{HTTPClient: c.HTTP})})
	})
	return err
}

// checkpointsOnLastNode lets one node store checkpoints even for short runs. After a takeover, that node continues the
// projections of an earlier read. The other two compute them from the first event.
func checkpointsOnLastNode(node int, cfg *testcluster.Config) {
	if node == 2 {
		cfg.AdjustState = func(state *fsm.Config) { state.CheckpointBytes = 1 }
	}
}
