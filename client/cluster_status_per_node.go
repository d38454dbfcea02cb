package client

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
)

// ClusterView is what one server says about its cluster.
type ClusterView struct {
	Server  string // its URL
	Cluster Cluster
	Err     error // why it has not responded
}

// ClusterViews asks each server once, all at the same time. The views have the order of [Config.Servers]. They differ if a
// node is cut off, was removed, or belongs to another cluster.
func (c *operator) ClusterViews(ctx context.Context) []ClusterView {
	views := make([]ClusterView, len(c.all))
	var requests sync.WaitGroup
	for i, server := range c.all {
		view := &views[i]
		view.Server = server.String()
		requests.Go(func() {
			// try makes one attempt at server i, with c.attempt as its timeout.
			resp, failed := c.try(ctx, uint32(i), &call{method: http.MethodGet, path: clusterPath, repeatable: true}, c.defaultAttemptTimeout)
			if failed != nil {
				view.Err = c.withProxy(uint32(i), failed.err) // names the HTTP proxy, if one may be the cause
				return
			}
			view.Err = json.Unmarshal(resp.body, &view.Cluster)
		})
	}
	requests.Wait()
	return views
}
