package proptest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestPurgeThroughLeaderChanges: one leader dies and the next one is disconnected while runs are purged. At
// the end, exactly the requested runs remain, on every node. No open run was deleted.
func TestPurgeThroughLeaderChanges(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		const runs, kept = 900, 7
		for i := 0; i < runs; i += 100 {
			proposeAll(t, c, func(k int) command.Command {
				a := &command.Append{Run: event.RunID(fmt.Sprint("r", i+k))}
				for _, raw := range []string{`{"type":"RUN_STARTED"}`, `{"type":"RUN_FINISHED"}`} {
					e, err := event.ParseEvent([]byte(raw))
					if err != nil {
						t.Fatal(err)
					}
					a.Events = append(a.Events, e)
				}
				return a
			}, 100)
		}
		most := int64(kept)
		proposeAll(t, c, func(int) command.Command { return command.CreateRun{Run: "open", Thread: "open"} }, 1)
		proposeAll(t, c, func(int) command.Command { return command.SetRetention{MaxRuns: &most} }, 1)
		left := func(i int) int {
			page, _, err := c.Node(i).State.Runs(t.Context(), event.RunQuery{Limit: 1000})
			if err != nil {
				t.Fatal(err)
			}
			return len(page)
		}
		dead := c.Leader()
		await.Value(t, "the purge begins", func() int { return left(dead) }, func(n int) bool { return n < runs })
		c.Stop(dead)
		leader := c.Leader()
		c.Isolate(leader)
		time.Sleep(3 * time.Second)
		c.Heal(leader)
		c.Open(dead)
		for i := range 3 {
			await.Equal(t, fmt.Sprint("the number of runs on n", i+1), kept+1, func() int { return left(i) })
		}
		time.Sleep(2 * time.Second) // nothing more may be purged in this time
		for i := range 3 {
			if _, err := c.Node(i).State.Run(t.Context(), "open"); err != nil || left(i) != kept+1 {
				t.Errorf("n%d: %d runs, %v", i+1, left(i), err)
			}
		}
		c.RequireSameState()
	})
}

// proposeAll proposes n commands at the same time and waits until all are accepted.
func proposeAll(t *testing.T, c *testcluster.Cluster, commandOf func(int) command.Command, n int) {
	t.Helper()
	done := make(chan error, n)
	for k := range n {
		go func() {
			r, err := c.Node(k%3).Propose(context.Background(), commandOf(k))
			if err == nil && r.Refusal != nil {
				err = r.Refusal
			}
			done <- err
		}()
	}
	for range n {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}
