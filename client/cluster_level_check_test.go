package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// leveledNode is a server that reports a level, and counts the requests for that level and all others.
type leveledNode struct {
	url            string
	level          atomic.Uint64 // 0: it is too old for the route
	checks, others atomic.Int64
}

func newLeveledNode(t *testing.T, level event.Level) *leveledNode {
	n := new(leveledNode)
	n.level.Store(uint64(level))
	routes := http.NewServeMux()
	routes.Handle("/v1/access", counted(&n.checks, func(w http.ResponseWriter, r *http.Request) {
		if level := n.level.Load(); level == 0 {
			refuse(http.StatusNotFound, "not_found", nil)(w, r)
		} else {
			reply(http.StatusOK, map[string]any{"open": true, "level": level})(w, r)
		}
	}))
	routes.Handle("/v1/cluster", reply(http.StatusOK, map[string]any{"nodes": []any{}}))
	routes.Handle("/", counted(&n.others, appended(0, 1, false)))
	s := httptest.NewServer(routes)
	t.Cleanup(s.Close)
	n.url = s.URL
	return n
}

func TestClientSendsNothingBelowItsLevel(t *testing.T) {
	t.Parallel()
	for _, level := range []event.Level{0, event.LevelFloor} {
		n := newLeveledNode(t, level)
		// A node that is down keeps the level from rising, and must not hide that cause.
		c := connect(t, client.Config{Servers: []string{n.url, deadServer(t)}, RetryFor: time.Second})
		_, appendErr := c.Append(t.Context(), batch(1))
		var tailErr error
		for _, tailErr = range c.Tail(t.Context(), "r", 0) {
		}
		for _, err := range []error{appendErr, tailErr} {
			if !errors.Is(err, client.ErrUpgradePending) || errors.Is(err, client.ErrOutcomeUnknown) || !strings.Contains(err.Error(), "Upgrade all nodes first") {
				t.Errorf("level %d: %v", level, err)
			}
		}
		if _, err := c.Cluster(t.Context()); err != nil || n.others.Load() > 0 {
			t.Errorf("level %d: %d requests, and the status has failed with %v", level, n.others.Load(), err)
		}
	}
}

func TestClientChecksUntilItHasSeenItsLevel(t *testing.T) {
	t.Parallel()
	behind, raised := newLeveledNode(t, event.LevelFloor), newLeveledNode(t, event.LevelCurrent)
	c := newClient(t, behind.url, raised.url)
	for range 3 {
		if _, err := c.Append(t.Context(), batch(1)); err != nil {
			t.Fatal(err)
		}
	}
	if behind.checks.Load() != 1 || behind.others.Load() != 0 || raised.checks.Load() != 1 {
		t.Errorf("%d and %d checks, and %d other requests below the level", behind.checks.Load(), raised.checks.Load(), behind.others.Load())
	}
}

func TestOperatorsWorkAtTheFloor(t *testing.T) {
	t.Parallel()
	c := connect(t, client.Config{Servers: []string{newLeveledNode(t, event.LevelFloor).url}, MinLevel: event.LevelFloor})
	if _, err := c.Append(t.Context(), batch(1)); err != nil {
		t.Error(err)
	}
}
