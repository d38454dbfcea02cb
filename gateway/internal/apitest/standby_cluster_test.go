//go:build e2e

package apitest_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/testcluster"
)

// The run has no takeover window, so without a standby it ends together with its lease.
const heldRun = `{"runId":"r","holder":"first","leaseMs":5000}`

func TestStandbyGetsARunWithoutAWindow(t *testing.T) {
	for name, situation := range map[string]func(*testing.T, *testcluster.Cluster) (node int){
		"on the leader": func(_ *testing.T, c *testcluster.Cluster) int { return c.Leader() },
		"on a follower": func(_ *testing.T, c *testcluster.Cluster) int { return c.Follower() },
		"across an election": func(t *testing.T, c *testcluster.Cluster) int {
			leader := c.Leader()
			stop := time.AfterFunc(4*time.Second, func() { c.Stop(leader) }) // in virtual time
			t.Cleanup(func() { stop.Stop() })
			return c.Follower()
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				c.Must(http.StatusCreated, c.Leader(), "POST", "/v1/runs", heldRun)
				lease := c.Must(http.StatusOK, situation(t, c), "POST", "/v1/runs/r/lease", `{"holder":"standby","waitMs":30000}`)
				if !strings.Contains(lease, `"epoch":2`) {
					t.Error(lease)
				}
			})
		})
	}
}

func TestRunEndsWithItsLeaseAfterItsStandbyHasGivenUp(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.Must(http.StatusCreated, c.Leader(), "POST", "/v1/runs", heldRun)
		c.Must(http.StatusConflict, c.Follower(), "POST", "/v1/runs/r/lease", `{"holder":"standby","waitMs":4500}`)
		// The time is virtual. The lease lasts 500 ms more.
		if run := c.Must(http.StatusOK, c.Leader(), "GET", "/v1/runs/r?waitMs=900", ""); !strings.Contains(run, `"status":"lost"`) {
			t.Error(run)
		}
	})
}
