package lasting

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// reader is a live reader. It is also the transport of its requests, and counts them.
type reader struct {
	name      string
	written   *atomic.Int64 // how much there is to see
	seen      atomic.Int64
	requests  atomic.Int64
	transport http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (r *reader) RoundTrip(req *http.Request) (*http.Response, error) {
	r.requests.Add(1)
	return r.transport.RoundTrip(req)
}

func (u *Users) startReaders() {
	start := func(name string, written *atomic.Int64, read func(*reader, *client.Client) error) {
		r := &reader{name: name, written: written, transport: u.cfg.Web().Transport}
		c := u.client(&http.Client{Transport: r})
		u.readers = append(u.readers, r)
		u.running.Go(func() { u.check(name, read(r, c)) })
	}
	for _, name := range []string{"a tail", "a second tail"} { // the tails of a run share their writes
		start(name, &u.events, func(r *reader, c *client.Client) error {
			return follow(c.Tail(u.ctx, feed, 0), func(event.Record) { r.seen.Add(1) })
		})
	}
	start("a thread's tail", &u.events, func(r *reader, c *client.Client) error {
		return follow(c.ThreadTail(u.ctx, feed, event.ThreadCursor{}), func(event.ThreadRecord) { r.seen.Add(1) })
	})
	start("a reader of changes", &u.jobs, func(r *reader, c *client.Client) error {
		return follow(c.Changes(u.ctx, client.ChangesFrom{Oldest: true}), func(c client.PlacedChange) { r.sawJob(c.RunID) })
	})
	start("a sync", &u.jobs, func(r *reader, c *client.Client) error {
		return follow(c.Sync(u.ctx, client.SyncQuery{}), func(item client.SyncItem) { r.sawJob(item.RunID) })
	})
	start("a wait for a result", &u.results, func(r *reader, c *client.Client) error {
		defer r.seen.Add(1)
		_, err := c.Result(u.ctx, awaited)
		return err
	})
	for name, p := range plainReaders {
		start(name, &u.events, func(r *reader, _ *client.Client) error { return u.readPlainly(r, p) })
	}
}

func follow[V any](all iter.Seq2[V, error], see func(V)) error {
	for v, err := range all {
		if err != nil {
			return err
		}
		see(v)
	}
	return errors.New("the sequence has ended")
}

func (r *reader) sawJob(id event.RunID) {
	var n int64
	if _, err := fmt.Sscanf(string(id), "job-%d", &n); err == nil {
		r.seen.Store(max(r.seen.Load(), n+1))
	}
}

// plain is a way to read the feed without a package.
type plain struct {
	path   string // with a verb for the offset
	accept string
}

const (
	pages   = "application/json"
	streams = "text/event-stream"
)

var plainReaders = map[string]plain{
	"an EventSource":    {"/v1/runs/feed/events?from=%d", streams},
	"a reader of lines": {"/v1/runs/feed/events?from=%d&live=true", "application/x-ndjson"},
	"a long poll":       {"/v1/runs/feed/events?from=%d&waitMs=15000", pages},
	"a Durable Stream":  {"/v1/stream/runs/feed?offset=%020d&live=sse", streams},
}

// readPlainly goes to the next node after each error and each stream. Like an EventSource, it gives up if it asks for
// server-sent events and gets an error.
func (u *Users) readPlainly(r *reader, p plain) error {
	for at := 0; u.ctx.Err() == nil; {
		status := u.request(r, u.cfg.Servers[at]+fmt.Sprintf(p.path, r.seen.Load()), p.accept)
		if status > http.StatusOK && (p.accept == streams || status != http.StatusServiceUnavailable) {
			return fmt.Errorf("status %d", status)
		}
		if status != http.StatusOK || p.accept != pages {
			at = (at + 1) % len(u.cfg.Servers)
			_ = sleep.For(u.ctx, time.Second) // the loop notices the end
		}
	}
	return nil
}

// silence is after how long a reader leaves a node that sends nothing, as the packages do.
const silence = 20 * time.Second

// request counts the events in one response. It returns the status, or 0 if there is no response.
func (u *Users) request(r *reader, url, accept string) int {
	ctx, cancel := context.WithCancel(u.ctx)
	defer cancel()
	silent := time.AfterFunc(silence, cancel)
	defer silent.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		panic(err)
	}
	req.Header.Set("Accept", accept)
	resp, err := r.RoundTrip(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 16<<20)
	for resp.StatusCode == http.StatusOK && lines.Scan() {
		silent.Reset(silence)
		r.seen.Add(int64(strings.Count(lines.Text(), `"type":`)))
	}
	return resp.StatusCode
}
