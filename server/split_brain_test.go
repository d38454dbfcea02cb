//go:build e2e

package server_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// TestNothingEndsInASplitBrain: a single node that takes no writes says why, serves reads, and keeps its runs and leases.
func TestNothingEndsInASplitBrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		wholeList := false
		c := testcluster.Start(t, func(i int, cfg *testcluster.Config) {
			if !wholeList {
				cfg.Bootstrap = cfg.Bootstrap[i : i+1]
			}
		})
		c.Stop(2)
		c.Must(http.StatusCreated, 0, "POST", "/v1/runs", `{"runId":"held","holder":"h","leaseMs":10000}`)
		c.Must(http.StatusCreated, 0, "POST", "/v1/runs", `{"runId":"old","retainMs":10000}`)
		c.Must(http.StatusOK, 0, "POST", "/v1/runs/old/events", `[{"type":"RUN_FINISHED"}]`)
		wholeList = true
		c.Restart(0)
		await.Pass(time.Minute)

		if body := c.Must(http.StatusServiceUnavailable, 0, "POST", "/v1/runs", `{}`); !strings.Contains(body, "another cluster (n2)") {
			t.Errorf("a write: %s", body)
		}
		c.Must(http.StatusServiceUnavailable, 0, "GET", "/readyz", "")
		c.Must(http.StatusOK, 0, "GET", "/v1/runs/old?consistency=linearizable", "")
		c.Must(http.StatusNotFound, 0, "GET", "/v1/runs/none", "")

		c.Stop(1)
		await.Pass(5 * time.Second)
		c.Must(http.StatusOK, 0, "GET", "/readyz", "")
		c.Must(http.StatusGone, 0, "GET", "/v1/runs/old", "")
		if body := c.Must(http.StatusOK, 0, "GET", "/v1/runs/held", ""); !strings.Contains(body, `"state":"held"`) {
			t.Errorf("the lease has not survived: %s", body)
		}
	})
}
