package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"strconv"

	"github.com/runlog/runlog/event"
)

// This file reads a run, a page of its events, and lists of runs. It also has the options that say how fresh a read must be.

// Token identifies a write. A read with this token sees the write and everything before it, on any node.
type Token string

// tokenHeader carries the token of a write.
const tokenHeader = "Runlog-Token"

// Read says how fresh a read must be. The zero value sees the client's own earlier writes, and otherwise the
// state of the node that responds.
type Read struct {
	// MinToken waits until the node has the write that returned this token.
	MinToken Token
	// MinOffset waits until the node has the run's events up to this tail.
	MinOffset event.Offset
	// Linearizable waits until the node has everything that was acknowledged before the read.
	Linearizable bool
}

func (r Read) query() url.Values {
	q := url.Values{}
	if r.MinToken != "" {
		q.Set("minToken", string(r.MinToken))
	}
	if r.MinOffset > 0 {
		q.Set("minOffset", r.MinOffset.String())
	}
	if r.Linearizable {
		q.Set("consistency", "linearizable")
	}
	return q
}

// View selects the state of a run that is read.
type View struct {
	// At includes only the events before this offset. nil means all events.
	At *event.Offset
	// Scope says which earlier runs [Client.Tools] and [Client.State] include. The default is the run alone for tools, and
	// its branch for the state. Earlier runs need the verb read on the thread.
	Scope event.Scope
	// Related makes [Client.Tools] fill [ToolHistory.RelatedCalls]. It needs the scope of a run.
	Related bool
	Read
}

func (v View) query() url.Values {
	q := v.Read.query()
	if v.At != nil {
		q.Set("at", v.At.String())
	}
	return q
}

// runPath returns the URL path of a run, or of a resource below it.
func runPath(id event.RunID, below string) string {
	return "/v1/runs/" + url.PathEscape(string(id)) + below
}

func decode(resp *response, v any) error {
	if err := json.Unmarshal(resp.body, v); err != nil {
		return fmt.Errorf("cannot decode the server's response: %w", err)
	}
	return nil
}

// Run reads a run. It returns [event.ErrRunNotFound] or [event.ErrRunDeleted] if there is no such run.
func (c *Client) Run(ctx context.Context, id event.RunID, v View) (event.Run, error) {
	var run event.Run
	if err := c.get(ctx, runPath(id, ""), v.query(), &run); err != nil {
		return event.Run{}, fmt.Errorf("run %s: %w", id, err)
	}
	return run, nil
}

// EventsQuery selects a page of a run's events.
type EventsQuery struct {
	From  event.Offset // the first offset to return
	Limit int          // 0: the server's default; at most 10,000
	Read
}

// Events reads one page of a run's events. It does not wait for new ones. The page is empty when From is the
// tail. When From is beyond the tail, the error is [event.ErrOffsetOutOfRange].
func (c *Client) Events(ctx context.Context, id event.RunID, q EventsQuery) (event.Page, error) {
	page, _, err := c.events(ctx, id, q, q.Read.query())
	return page, err
}

// EventsWithoutRecords is like [Client.Events], but a node may leave out the step records, which Events returns without their
// content anyway. So a page can be empty although more follow. The next page begins at next.
func (c *Client) EventsWithoutRecords(ctx context.Context, id event.RunID, q EventsQuery) (_ event.Page, next event.Offset, _ error) {
	query := q.Read.query()
	query.Set("records", "false")
	return c.events(ctx, id, q, query)
}

func (c *Client) events(ctx context.Context, id event.RunID, q EventsQuery, query url.Values) (_ event.Page, next event.Offset, _ error) {
	query.Set("from", q.From.String())
	if q.Limit > 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	var page struct {
		Events []struct {
			Offset event.Offset    `json:"offset"`
			Epoch  event.Epoch     `json:"epoch"`
			Time   event.Time      `json:"time"`
			Event  json.RawMessage `json:"event"`
		} `json:"events"`
		Tail  event.Offset `json:"tail"`
		Next  event.Offset `json:"next"` // only if records were left out
		Ended bool         `json:"ended"`
	}
	if err := c.get(ctx, runPath(id, "/events"), query, &page); err != nil {
		return event.Page{}, 0, fmt.Errorf("events of run %s: %w", id, err)
	}
	p := event.Page{Tail: page.Tail, Ended: page.Ended, Records: make([]event.Record, len(page.Events))}
	for i, e := range page.Events {
		p.Records[i] = event.Record{Offset: e.Offset, Epoch: e.Epoch, Time: e.Time, Raw: e.Event}
	}
	// The next page begins after the returned records, or later if the node has left out step records.
	return p, max(page.Next, q.From+event.Offset(len(p.Records))), nil
}

// Runs lists the runs that q selects. It requests the next page when the loop needs it. q.Limit is the page
// size. The sequence ends after the last run or with an error.
func (c *Client) Runs(ctx context.Context, q event.RunQuery) iter.Seq2[event.Run, error] {
	return c.RunsWith(ctx, q, Read{})
}

// RunsWith is like [Client.Runs], but each page is as fresh as r requires. A program that changes the listed runs needs
// [Read.Linearizable].
func (c *Client) RunsWith(ctx context.Context, q event.RunQuery, r Read) iter.Seq2[event.Run, error] {
	return func(yield func(event.Run, error) bool) {
		for {
			var page event.RunPage
			query := runQuery(q)
			maps.Copy(query, r.query())
			if err := c.list(ctx, "/v1/runs", query, q.Summary, &page); err != nil {
				yield(event.Run{}, fmt.Errorf("list runs: %w", err))
				return
			}
			for _, run := range page.Runs {
				if !yield(run, nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			q.Cursor = page.NextCursor
		}
	}
}

// setFilters sets the filters that all lists have.
func setFilters(v url.Values, agent event.AgentName, metadata event.Labels, since, until *event.Time) {
	setText(v, "agent", string(agent))
	for name, value := range metadata.All() {
		v.Set("metadata."+name, value)
	}
	if since != nil {
		v.Set("since", strconv.FormatInt(int64(*since), 10))
	}
	if until != nil {
		v.Set("until", strconv.FormatInt(int64(*until), 10))
	}
}

func runQuery(q event.RunQuery) url.Values {
	v := url.Values{}
	setText(v, "status", string(q.Status))
	setText(v, "lease", string(q.Lease))
	setText(v, "holder", string(q.Holder))
	setText(v, "threadId", string(q.ThreadID))
	setText(v, "parentRunId", string(q.ParentRunID))
	setText(v, "callerRunId", string(q.Caller))
	setText(v, "wait", string(q.Wait))
	setFilters(v, q.Agent, q.Metadata, q.Since, q.Until)
	setText(v, "prefix", q.Prefix)
	setText(v, "threadPrefix", q.ThreadPrefix)
	setText(v, "cursor", q.Cursor)
	if q.ExpiresWithinMs != nil {
		v.Set("expiresWithinMs", strconv.FormatInt(*q.ExpiresWithinMs, 10))
	}
	if q.MinDurationMs != 0 {
		v.Set("minDurationMs", strconv.FormatInt(q.MinDurationMs, 10))
	}
	setText(v, "tool", q.Tool)
	setText(v, "cause", string(q.Cause))
	if q.InheritMetadata {
		v.Set("inheritMetadata", "true")
	}
	if q.OnlyFailedChildren {
		v.Set("children", "failed")
	}
	if q.Ascending {
		v.Set("order", "asc")
	}
	if q.Limit > 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	return v
}
