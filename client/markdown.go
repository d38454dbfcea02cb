package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/runlog/runlog/event"
)

// RunMarkdown reads the transcript of a run as a file for people.
func (c *threads) RunMarkdown(ctx context.Context, id event.RunID, v View) ([]byte, error) {
	file, err := c.getFile(ctx, runPath(id, "/markdown"), v.query())
	if err != nil {
		return nil, fmt.Errorf("markdown of run %s: %w", id, err)
	}
	return file, nil
}

// ThreadMarkdown is [Client.RunMarkdown] for the branch of a thread that ends at head. Without a head, it is the newest branch.
func (c *threads) ThreadMarkdown(ctx context.Context, id event.ThreadID, head event.RunID, r Read) ([]byte, error) {
	q := r.query()
	setText(q, "head", string(head))
	file, err := c.getFile(ctx, threadPath(id, "/markdown"), q)
	if err != nil {
		return nil, fmt.Errorf("markdown of thread %s: %w", id, err)
	}
	return file, nil
}

func (s *servers) getFile(ctx context.Context, path string, q url.Values) ([]byte, error) {
	resp, err := s.do(ctx, &call{method: http.MethodGet, path: path, query: q, repeatable: true})
	if err != nil {
		return nil, err
	}
	return resp.body, nil
}
