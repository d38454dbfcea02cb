//go:build e2e

package crash

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/release"
)

// TestReadsWithMixedVersions: an older follower sends no term with its read, and an older leader ignores one. Leaders of both
// versions are paused. No read may see less than one that has ended before it began.
func TestReadsWithMixedVersions(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 3)
	g.Nodes[0].Binary = release.Binary(t, event.LevelConversations)
	g.Start()
	appendOne(t, g.Client, "during", 0, `{"type":"RUN_STARTED"}`)

	ctx, stop := context.WithCancel(t.Context())
	var users sync.WaitGroup
	defer users.Wait()
	defer stop()
	users.Go(func() { writeUntil(ctx, t, g.Client, "during") })
	var tails [3]atomic.Int64
	longest := func() int64 { return max(tails[0].Load(), tails[1].Load(), tails[2].Load()) }
	for i, n := range g.Nodes {
		users.Go(func() {
			for ctx.Err() == nil {
				before := longest()
				if tail, ok := linearizableTail(ctx, n); ok && tail < before {
					t.Errorf("%s shows %d events, after a read has shown %d", n.ID, tail, before)
				} else if ok {
					tails[i].Store(tail)
				}
			}
		})
	}
	for _, old := range []bool{true, false} {
		var leader *localnode.Node
		await.Until(t, "a node of that version leads", func() bool {
			if leader = g.Leader(); (leader == g.Nodes[0]) == old {
				return true
			}
			_, _ = localnode.Command(t, "cluster", "transfer", "--server", g.Servers()) // the next look shows the result
			return false
		})
		allAdvance := func() {
			from := longest()
			await.Until(t, "each node shows new events", func() bool { return min(tails[0].Load(), tails[1].Load(), tails[2].Load()) > from+10 })
		}
		allAdvance()
		leader.Signal(syscall.SIGSTOP)
		from := longest()
		await.Until(t, "the others go on", func() bool { return longest() > from+10 })
		leader.Signal(syscall.SIGCONT)
		allAdvance()
	}
}

func linearizableTail(ctx context.Context, n *localnode.Node) (tail int64, ok bool) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+"/v1/runs/during?consistency=linearizable", nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, false
	}
	defer resp.Body.Close()
	var run struct{ Tail int64 }
	err = json.NewDecoder(resp.Body).Decode(&run)
	return run.Tail, err == nil && resp.StatusCode == http.StatusOK
}
