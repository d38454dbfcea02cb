package acphost_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// The host learns from the changes and from its lists that its own lease has expired, before a renewal gets through.
func TestHostKeepsItsExpiredRun(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		var cut atomic.Bool
		s.observe = func(r *http.Request) {
			if r.Method == http.MethodPut && cut.Load() {
				<-r.Context().Done()
			}
		}
		a := s.actor("c1", s.host())
		id := a.prompt("sleep 40000; say done")
		await.Until(t, "the agent works", func() bool { return s.lastOf("prompt") != "" })
		run := a.thread().ActiveRun.RunID
		cut.Store(true)
		await.Pass(25 * time.Second)
		if state := a.thread().ActiveRun.Lease.State; state != event.LeaseStateLapsed {
			t.Errorf("the lease is %s", state)
		}
		cut.Store(false)
		want(t, "the prompt", a.response(id), "end_turn")
		if epoch, prompts := s.ended(run).Epoch, s.journal(s.disk, "prompt"); epoch != 1 || len(prompts) != 1 {
			t.Errorf("the run has epoch %d, and the agent got %q", epoch, prompts)
		}
	})
}
