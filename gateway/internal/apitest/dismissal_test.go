package apitest

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/await"
)

func makeStale(h *harness) {
	var dismissing sync.WaitGroup
	dismissing.Go(func() { h.gw.DismissReadersWhile(func() bool { return true }) })
	cleanup(h.t, dismissing.Wait)
	cleanup(h.t, h.gw.Drain)
}

// These are the requests of an older Go client whose other nodes are silent.
func TestDismissedPollThatComesBackReturnsAtOnce(t *testing.T) {
	inBubble(t, func(*gateway.Config) {}, func(t *testing.T, h *harness) {
		h.append("r", started())
		makeStale(h)
		h.problem(503, "unavailable", "GET", "/v1/runs/r?waitMs=5000", "", "Prefer", "wait=7", "User-Agent", "0")
		await.Pass(4 * time.Second)
		for i, want := range []time.Duration{100 * time.Millisecond, 5 * time.Second} { // the second client was not dismissed
			began := time.Now()
			if h.must(200, "GET", "/v1/runs/r?waitMs=5000", "", "User-Agent", strconv.Itoa(i)); time.Since(began) != want {
				t.Errorf("the poll took %v, want %v", time.Since(began), want)
			}
		}
	})
}

// A dismissed reader that began at the tail learns its position. Otherwise it would miss the changes that its node lacks.
func TestDismissedReaderOfChangesKeepsItsPosition(t *testing.T) {
	inBubble(t, func(*gateway.Config) {}, func(t *testing.T, h *harness) {
		h.append("before", started())
		s := h.sse("/v1/changes?from=tail")
		makeStale(h)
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
	inBubble(t, func(*gateway.Config) {}, func(t *testing.T, h *harness) {
		h.append("r", started())
		began := time.Now()
		h.must(200, "GET", "/v1/runs/r?waitMs=5000", "", "Prefer", "wait=2")
		if waited := time.Since(began); waited <= time.Second || waited >= 2*time.Second {
			t.Errorf("the poll took %v", waited)
		}
	})
}
