package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// SyncQuery selects the runs of [Client.Sync], and says where it continues.
type SyncQuery struct {
	// From is the last Next that the program has saved, with the same cluster, prefixes and grants. nil begins with a list.
	From         *event.Offset
	Prefix       string // of the run id
	ThreadPrefix string // of the id of the run's thread
}

// What [Client.Sync] yields in addition to the changes of runs. The first three tell the program how to replace its copy
// by mark and sweep: it marks all its rows as stale, stores each listed run, and removes the rows that are still stale.
const (
	SyncReset    event.ChangeKind = "reset"    // a list begins: mark all rows
	SyncListed   event.ChangeKind = "listed"   // store the run without the mark
	SyncSynced   event.ChangeKind = "synced"   // the list is complete: remove the marked rows
	SyncProgress event.ChangeKind = "progress" // only other runs have changed
)

// SyncItem tells a program how to update its copy of the runs.
type SyncItem struct {
	Change   event.ChangeKind
	RunID    event.RunID // empty unless the item is about a run
	ThreadID event.ThreadID
	// Listed is the row of the list of runs, for [SyncListed].
	Listed *event.Run
	// Changed is the whole change, for a change of a run.
	Changed *PlacedChange
	// Next is where to continue after this item. It is nil until a list is complete.
	Next *event.Offset
}

// Sync keeps a program's own copy of the runs up to date. It lists the runs, and then follows their changes without a gap. If
// the cluster no longer has the offset, as after a day or after a restore, it lists them again.
//
// After a change, read the run with [Read.Linearizable]. Store the result and Next in one transaction.
//
// Sync waits for the cluster without limit. It ends with an error when ctx is done, when the credential is refused, and with
// [ErrUpgradePending].
func (c *finder) Sync(ctx context.Context, q SyncQuery) iter.Seq2[SyncItem, error] {
	return func(yield func(SyncItem, error) bool) {
		s := syncer{c.servers, q, yield}
		var err error
		for err == nil {
			if s.From == nil {
				err = s.relist(ctx)
			} else {
				err = s.poll(ctx)
			}
		}
		if !errors.Is(err, errLoopLeft) {
			yield(SyncItem{}, fmt.Errorf("sync: %w", err))
		}
	}
}

const (
	// syncWait is how long a request waits for a change. So it is also the time between two [SyncProgress].
	syncWait = 5 * time.Second
	// syncPause is the pause after a poll without news, and after a failed read. A node that is stopping responds at once
	// instead of waiting, so without the pause Sync would spin.
	syncPause = 50 * time.Millisecond

	codeChangesGone = "changes_gone"
)

var errLoopLeft = errors.New("the program has left its loop")

// syncer is the state of one call of Sync.
type syncer struct {
	servers *servers
	SyncQuery
	yield func(SyncItem, error) bool
}

// send yields an item, and records its Next as the offset at which the next poll begins.
func (s *syncer) send(item SyncItem) error {
	if item.Next != nil {
		s.From = new(*item.Next)
	}
	if !s.yield(item, nil) {
		return errLoopLeft
	}
	return nil
}

// relist yields all runs. It reads the tail of the change feed before it lists, so that no change is between the two.
func (s *syncer) relist(ctx context.Context) error {
	var changes struct{ Tail event.Offset }
	if err := s.read(ctx, "/v1/changes", url.Values{"from": {"tail"}}, 0, &changes); err != nil {
		return err
	}
	if err := s.send(SyncItem{Change: SyncReset}); err != nil {
		return err
	}
	for q := (event.RunQuery{Ascending: true, Limit: event.MaxRunLimit}); ; {
		var page event.RunPage
		if err := s.read(ctx, "/v1/runs", runQuery(q), 0, &page); err != nil {
			return err
		}
		for _, run := range page.Runs {
			if err := s.send(SyncItem{Change: SyncListed, RunID: run.RunID, ThreadID: run.ThreadID, Listed: &run}); err != nil {
				return err
			}
		}
		if q.Cursor = page.NextCursor; q.Cursor == "" {
			return s.send(SyncItem{Change: SyncSynced, Next: &changes.Tail})
		}
	}
}

// poll yields one page of changes. With partial=true, the node responds after syncWait even if it is still skipping
// changes of runs that the query does not select.
func (s *syncer) poll(ctx context.Context) error {
	var page struct {
		Changes []PlacedChange
		Next    event.Offset
	}
	err := s.read(ctx, "/v1/changes", url.Values{"from": {s.From.String()}, "partial": {"true"}}, syncWait, &page)
	switch p, _ := errors.AsType[*Problem](err); {
	case errors.Is(err, event.ErrOffsetOutOfRange), p != nil && p.Code == codeChangesGone:
		// The cluster does not have this offset, as after a restore or after a day. Without From, Sync lists the runs again.
		s.From = nil
		return nil
	case err != nil:
		return err
	case page.Next == *s.From:
		// Nothing has changed.
		return sleep.For(ctx, syncPause)
	case len(page.Changes) == 0:
		// Only other runs have changed. Let the program save the new offset.
		return s.send(SyncItem{Change: SyncProgress, Next: &page.Next})
	}
	for _, c := range page.Changes {
		if err := s.send(SyncItem{Change: c.Change.Change, RunID: c.RunID, ThreadID: c.ThreadID, Changed: &c, Next: new(c.Offset + 1)}); err != nil {
			return err
		}
	}
	return nil
}

// read sends a GET and decodes the response into v. wait is how long the node may wait for a change, or 0.
//
// The read is linearizable. So a node that is cut off from the cluster fails, instead of reporting "no changes" for ever.
func (s *syncer) read(ctx context.Context, path string, q url.Values, wait time.Duration, v any) error {
	q.Set("consistency", "linearizable")
	setText(q, "prefix", s.Prefix)
	setText(q, "threadPrefix", s.ThreadPrefix)
	return retryWhileUnavailable(ctx, func() error {
		r := &call{method: http.MethodGet, path: path, query: q, repeatable: true}
		if wait > 0 {
			q.Set("waitMs", strconv.FormatInt(wait.Milliseconds(), 10))
			r.waitUntil, r.isLongPoll = time.Now().Add(wait), true
		} else {
			// A list can take longer than the usual timeout of one attempt.
			r.timeout = max(s.servers.defaultAttemptTimeout, scanTimeout)
		}
		a, err := s.servers.do(ctx, r)
		if err != nil {
			return err
		}
		return decode(a, v)
	})
}

// retryWhileUnavailable repeats a read for as long as no server responds.
func retryWhileUnavailable(ctx context.Context, read func() error) error {
	for {
		if err := read(); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUpgradePending) {
			return err
		}
		if err := sleep.For(ctx, syncPause); err != nil {
			return err
		}
	}
}
