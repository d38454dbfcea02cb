//go:build e2e

package erase

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A queued run that became ready could get a host, and the agent would act on the message of an erased user.
func TestNoQueuedRunBecomesReady(t *testing.T) {
	inCluster(t, time.Hour, func(c *cluster) {
		c.begin("first", "ana:chat", "Hello")
		for _, id := range []string{"c", "a", "b"} {
			c.do(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":"ana:chat","onBusy":"enqueue"}`, id))
		}
		c.do(201, "POST", "/v1/runs", fmt.Sprintf(`{"threadId":"ana:later","startAt":%d}`, time.Now().Add(time.Hour).UnixMilli()))
		job := c.job("ana:chat", false)
		threads, err := job.list(c.Context())
		if err != nil || len(threads) != 1 {
			c.Fatal(threads, err)
		}
		if err := job.cancel(c.Context(), threads[0]); err != nil {
			c.Fatal(err)
		}
		if runs := c.do(200, "GET", "/v1/runs?threadId=ana:chat&consistency=linearizable", ""); strings.Count(runs, `"skipped":true`) != 3 {
			c.Errorf("a queued run has got its turn: %s", runs)
		}
		if report := c.erase("ana:", false); report.Threads != 2 {
			c.Errorf("the report is %+v", report)
		}
	})
}
