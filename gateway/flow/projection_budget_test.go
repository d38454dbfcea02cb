package flow

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/memory"
)

// crowd is requests that share a budget of 256 MiB. Each stops after its first reservation, until the crowd goes on.
type crowd struct {
	*Folds
	requests                     sync.WaitGroup
	gate                         chan struct{}
	admitted, responses, refused atomic.Int32
}

func withCrowd(t *testing.T, test func(*testing.T, *crowd)) {
	synctest.Test(t, func(t *testing.T) {
		c := &crowd{Folds: NewFolds(time.Second), gate: make(chan struct{})}
		c.Responses = NewResponseBudget(256 << 20)
		test(t, c)
		if c.Responses.Bytes() != 0 || c.Responses.outside != nil || len(c.Responses.waiting)+len(c.running)+len(c.waiting) != 0 {
			t.Errorf("left behind: %+v and %d slots", c.Responses, len(c.running))
		}
	})
}

// ask starts n requests, and returns how many are admitted at once.
func (c *crowd) ask(n int, first, second memory.Need) int32 {
	before := c.admitted.Load()
	for range n {
		c.requests.Go(func() {
			free, err := c.BuildResponse(context.Background(), func(ctx context.Context) ([]byte, error) {
				if err := memory.Reserve(ctx, first); err != nil {
					return nil, err
				}
				c.admitted.Add(1)
				<-c.gate
				return make([]byte, 100), memory.Reserve(ctx, second)
			})
			if err == nil {
				c.responses.Add(1)
				free()
			} else if errors.Is(err, response.ErrOverloaded) {
				c.refused.Add(1)
			}
		})
	}
	synctest.Wait()
	return c.admitted.Load() - before
}

func (c *crowd) goOn(t *testing.T, responses, refused int32) {
	t.Helper()
	close(c.gate)
	if c.requests.Wait(); c.responses.Load() != responses || c.refused.Load() != refused {
		t.Errorf("%d answers and %d refusals, want %d and %d", c.responses.Load(), c.refused.Load(), responses, refused)
	}
}

func mib(n int64) memory.Need { return memory.Need{Bytes: n << 20} }

func TestLargeFoldsTakeTurnsAndOthersPass(t *testing.T) {
	for name, large := range map[string]struct {
		need   memory.Need
		atOnce int32
	}{
		"larger than the budget": {mib(100), 1},
		"a part of the budget":   {mib(20), 3},
		"in the archive":         {memory.Need{Bytes: 4 << 20, Remote: true}, 8},
	} {
		withCrowd(t, func(t *testing.T, c *crowd) {
			if n := c.ask(50, large.need, mib(0)); n != large.atOnce {
				t.Errorf("%s: %d at once", name, n)
			}
			if c.ask(1, mib(1), mib(0))+c.ask(1, mib(8), mib(0)) != 2 {
				t.Errorf("%s: a smaller fold waits", name)
			}
			c.goOn(t, 52, 0)
		})
	}
}

func TestFoldsThatAllGrowDoNotWaitForEachOther(t *testing.T) {
	withCrowd(t, func(t *testing.T, c *crowd) {
		c.ask(50, mib(4), mib(100))
		c.goOn(t, 50, 0)
	})
}

func TestWaitForMemoryHasLimits(t *testing.T) {
	withCrowd(t, func(t *testing.T, c *crowd) {
		c.ask(300, mib(100), mib(0))
		c.Responses.mu.Lock()
		waiting := len(c.Responses.waiting)
		c.Responses.mu.Unlock()
		if waiting != maxWaitingFolds+maxFolds {
			t.Errorf("%d requests have begun, and wait", waiting)
		}
		<-time.After(2 * c.wait)
		c.goOn(t, 1, 299)
	})
}

func TestPanicFreesTheMemory(t *testing.T) {
	withCrowd(t, func(t *testing.T, c *crowd) {
		defer func() { _ = recover() }()
		_, _ = c.BuildResponse(t.Context(), func(ctx context.Context) ([]byte, error) { panic(memory.Reserve(ctx, mib(100))) })
	})
}
