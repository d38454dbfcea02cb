package gateway

import (
	"strings"
	"sync"
	"testing"
	"time"
)

// A dismissed reader that began at the tail learns its place. Otherwise it would miss the changes that its node lacks.
func TestDismissedReaderOfChangesKeepsItsPlace(t *testing.T) {
	inBubble(t, func(*Config) {}, func(t *testing.T, h *harness) {
		h.append("before", started())
		s := h.sse("/v1/changes?from=tail")
		var dismissing sync.WaitGroup
		dismissing.Go(func() { h.gw.DismissReadersWhile(func() bool { return true }) })
		defer dismissing.Wait()
		defer h.gw.Drain()
		var id string
		for f, err := s.next(); err == nil; f, err = s.next() {
			id = f.id
		}
		h.append("missed", started())
		if f := h.sse("/v1/changes?from=tail", "Last-Event-ID", id).event(); !strings.Contains(f.data, `"missed"`) {
			t.Errorf("after the id %q comes %+v", id, f)
		}
	})
}

func TestLongPollEndsBeforeItsClientLeaves(t *testing.T) {
	inBubble(t, func(*Config) {}, func(t *testing.T, h *harness) {
		h.append("r", started())
		began := time.Now()
		h.must(200, "GET", "/v1/runs/r?waitMs=5000", "", "Prefer", "wait=2")
		if waited := time.Since(began); waited <= time.Second || waited >= 2*time.Second {
			t.Errorf("the poll took %v", waited)
		}
	})
}
