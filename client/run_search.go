package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
)

// finder has the calls that read many runs: the full-text search and the statistics in this file, and Sync.
type finder struct{ *servers }

// Search returns one page of the messages that contain the words of q, in the newest runs first. A node searches for
// about one second. So a page can have a cursor although it has no hits. Repeat the call with that cursor until it is
// empty.
func (c *finder) Search(ctx context.Context, q event.SearchQuery) (event.SearchPage, error) {
	v := filterQuery(q.RunFilter)
	v.Set("q", q.Words)
	setText(v, "cursor", q.Cursor)
	if q.Limit > 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	var page event.SearchPage
	if err := c.scan(ctx, "/v1/search", v, &page); err != nil {
		return event.SearchPage{}, fmt.Errorf("search: %w", err)
	}
	return page, nil
}

// Stats counts runs, tool calls and tokens. Without f.Since, it counts the last 24 hours.
func (c *finder) Stats(ctx context.Context, f event.RunFilter) (event.Stats, error) {
	return c.StatsBy(ctx, event.StatsQuery{RunFilter: f})
}

// StatsBy is Stats with intervals and groups. If the result is not complete, its Since is the Until for
// the older runs.
func (c *finder) StatsBy(ctx context.Context, q event.StatsQuery) (stats event.Stats, err error) {
	v := filterQuery(q.RunFilter)
	setText(v, "interval", string(q.Interval))
	setText(v, "timeZone", q.TimeZone)
	setText(v, "by", string(q.By))
	if q.OwnValues {
		v.Set("inheritMetadata", "false")
	}
	if err := c.scan(ctx, "/v1/stats", v, &stats); err != nil {
		return event.Stats{}, fmt.Errorf("statistics: %w", err)
	}
	return stats, nil
}

func filterQuery(f event.RunFilter) url.Values {
	v := url.Values{}
	setText(v, "prefix", f.Prefix)
	setText(v, "threadPrefix", f.ThreadPrefix)
	setText(v, "threadId", string(f.ThreadID))
	setText(v, "status", string(f.Status))
	setText(v, "tool", f.Tool)
	setFilters(v, f.Agent, f.Metadata, f.Since, f.Until)
	return v
}

// scanTimeout limits one attempt to read many runs. It is long because the node may let other scans go first.
const scanTimeout = 15 * time.Second

// scan sends a GET that reads the events of many runs, and decodes the response into v. It differs from get by its timeout.
func (s *servers) scan(ctx context.Context, path string, q url.Values, v any) error {
	a, err := s.do(ctx, &call{method: http.MethodGet, path: path, query: q, repeatable: true, timeout: max(s.defaultAttemptTimeout, scanTimeout)})
	if err != nil {
		return err
	}
	return decode(a, v)
}

// list reads a page of a list, with or without summaries.
func (s *servers) list(ctx context.Context, path string, q url.Values, summary bool, v any) error {
	if !summary {
		return s.get(ctx, path, q, v)
	}
	q.Set("summary", "true")
	return s.scan(ctx, path, q, v)
}
