package supervise

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// pollEvery is the time between two checks of readiness.
const pollEvery = 50 * time.Millisecond

// Ready waits until /readyz of each node reports that it can serve: the node knows a leader and has caught up.
// It returns an error when ctx is done first, or when a node ends again and again.
func (g *Group) Ready(ctx context.Context) error {
	for _, c := range g.children {
		if err := c.ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

// NodeReady waits for one node.
func (g *Group) NodeReady(ctx context.Context, id string) error {
	c, err := g.child(id)
	if err != nil {
		return err
	}
	return c.ready(ctx)
}

func (c *child) ready(ctx context.Context) error {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		if isReady(ctx, c.node.URL()) {
			c.resetDeaths()
			return nil
		}
		if err := c.checkCrashLoop(); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready: %w; see %s", c.node.ID, context.Cause(ctx), c.node.LogPath())
		}
	}
}

func isReady(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
