package raftlog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/tier"
)

// TestPlannedStopLeavesNothingUnknown stops one leader after the other in the normal way. Meanwhile, the other nodes
// get appends that cannot be repeated safely. Each append is either done or certainly not written. So a client that
// tries only once gets no 504.
func TestPlannedStopLeavesNothingUnknown(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		for round := range tier.Pick(2, 12) {
			leader := c.leader()
			ctx, stop := context.WithCancel(t.Context())
			var writing sync.WaitGroup
			for i, n := range c.nodes {
				if i == leader {
					continue
				}
				for w := range 8 {
					writing.Go(func() {
						for k := 0; ctx.Err() == nil; k++ {
							time.Sleep(time.Millisecond)
							_, err := n.Propose(context.Background(), appendOf("r", fmt.Sprintf(`{"round":%d,"from":"%d/%d","k":%d}`, round, i, w, k)))
							if errors.Is(err, ErrOutcomeUnknown) {
								t.Errorf("round %d, through %s: %v", round, n.id, err)
								return
							}
						}
					})
				}
			}
			c.stop(leader)
			stop()
			writing.Wait()
			c.start(leader)
			if t.Failed() {
				return
			}
		}
	})
}
