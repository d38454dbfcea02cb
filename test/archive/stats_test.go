//go:build e2e

package archive

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// TestStatsAgreeWithTables compares the intervals and groups of each node with DuckDB's, for archived runs of the day on which
// summer time ends.
func TestStatsAgreeWithTables(t *testing.T) {
	t.Parallel()
	duckdb, dir, prices := program(t, "duckdb"), t.TempDir(), filepath.Join(t.TempDir(), "prices.json")
	check(t, os.WriteFile(prices, []byte(`{"m":{"input_cost_per_token":2,"output_cost_per_token":5}}`), 0o600))
	c := newCluster(t, 3)
	runs := 0
	for _, moment := range []string{"2026-10-24T21:30:00Z", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z", "2026-10-25T22:30:00Z"} {
		for _, n := range c.Nodes {
			n.Kill()
		}
		c.Flags = []string{"--archive", dir, "--prices", prices, "--clock-offset=" + time.Until(must(time.Parse(time.RFC3339, moment))(t)).String()}
		c.restart().Settle()
		runs = c.writeChats(runs)
	}
	c.archiveAll(runs)
	db := database{duckdb, filepath.Join(dir, must(c.Client.Cluster(t.Context()))(t).ClusterID), sqlOf(t, "howto/inspect.md")[0][1] + figuresOfRuns}
	const local = "(started_at::TIMESTAMP AT TIME ZONE 'UTC' AT TIME ZONE 'Europe/Berlin')"
	for query, key := range map[string]string{
		"interval=hour":        "epoch_ms(started_at) // 3600000 * 3600000",
		"interval=day":         "epoch_ms(date_trunc('day', " + local + ") AT TIME ZONE 'Europe/Berlin')",
		"by=tenant":            "split_part(thread_id, ':', 1)",
		"by=metadata.customer": "metadata->>'customer'",
	} {
		for _, n := range c.Nodes {
			var stats event.Stats
			await.Until(t, "the node has counted all runs in one request", func() bool {
				body, isOK := strings.CutPrefix(get(t, n, "/v1/stats?since=0&consistency=linearizable&timeZone=Europe/Berlin&"+query), "200 ")
				return isOK && json.Unmarshal([]byte(body), &stats) == nil && stats.Complete
			})
			db.expect(t, "SELECT "+key+` AS key, count(*), count(*) FILTER (status = 'failed'), sum(calls)::BIGINT, sum(input)::BIGINT,
				sum(2 * input + 5 * output)::BIGINT, quantile_disc(ms, 0.5), quantile_disc(ms, 0.99) FROM figures GROUP BY key ORDER BY key`, rowsOf(&stats))
		}
	}
}

const figuresOfRuns = `SET TimeZone = 'UTC';
CREATE VIEW figures AS SELECT *, epoch_ms(ended_at) - epoch_ms(started_at) AS ms,
  (usage->>'$[0].inputTokens')::BIGINT AS input, (usage->>'$[0].outputTokens')::BIGINT AS output,
  (SELECT count(*) FROM tool_calls WHERE tool_calls.run_id = runs.run_id) AS calls
FROM runs;`

// writeChats writes some more runs, and returns their new number.
func (c *cluster) writeChats(written int) int {
	const more = 7
	for n := written; n < written+more; n++ {
		var events []string
		for i := range n % 3 {
			events = append(events, callOf(fmt.Sprint(n, "-", i), "refund"), resultOf(fmt.Sprint(n, "-", i), "paid", ""))
		}
		end := []string{`"RUN_ERROR","message":"no"`, `"RUN_FINISHED"`}[min(n%4, 1)]
		events = append(events, fmt.Sprintf(`{"type":%s,"usage":[{"model":"m","inputTokens":%d,"outputTokens":%d}]}`, end, 100+n*n, n))
		thread := event.ThreadID(fmt.Sprint("tenant-", n%3, ":chat-", n%2))
		c.write(client.NewRun{RunID: event.RunID(fmt.Sprint(thread, "-", n)), ThreadID: thread, Metadata: fmt.Appendf(nil, `{"customer":"c%d"}`, n%5)}, events...)
	}
	return written + more
}

// rowsOf returns the intervals or groups that have runs, in the order of their keys.
func rowsOf(stats *event.Stats) (rows [][]any) {
	add := func(key any, s *event.Subtotal) {
		if s.CountRuns() > 0 {
			rows = append(rows, []any{key, s.CountRuns(), s.Runs[event.StatusFailed], s.ToolCalls, s.InputTokens, int64(s.Cost.USD), *s.P50Ms, *s.P99Ms})
		}
	}
	for _, interval := range stats.Intervals {
		add(int64(interval.Start), &interval.Subtotal)
	}
	slices.SortFunc(stats.Groups, func(a, b event.GroupStats) int { return strings.Compare(*a.Value, *b.Value) })
	for _, group := range stats.Groups {
		add(*group.Value, &group.Subtotal)
	}
	return rows
}
