package steps_test

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// This tests package client. There, a cluster would make Go compile the server a second time.
func TestBranchPages(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, cluster *testcluster.Cluster) {
		for n := range 5 {
			cluster.Must(200, 0, "POST", fmt.Sprintf("/v1/runs/r%d/events", n),
				fmt.Sprintf(`[{"type":"RUN_STARTED","threadId":"t","input":{"messages":[{"id":"u%d","role":"user","content":"%[1]d"}]}},{"type":"RUN_FINISHED"}]`, n))
		}
		c, got := cluster.Client(client.Config{}), ""
		q := client.PageQuery{Turns: 2, Linearizable: true}
		for more := true; more; more = q.Before != "" {
			page, err := c.BranchPage(t.Context(), "r4", q)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range page.Messages {
				got += m.Text()
			}
			got, q.Before = got+"|", page.NextCursor
		}
		if got != "34|12|0|" {
			t.Errorf("the pages are %s", got)
		}
		for _, query := range []string{"turns=1", "scope=branch&turns=0", "scope=branch&before=x", "scope=branch&turns=1&before=x"} {
			cluster.Must(400, 0, "GET", "/v1/runs/r4/transcript?"+query, "")
		}
	})
}
