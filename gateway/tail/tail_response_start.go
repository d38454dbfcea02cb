package tail

import (
	"context"
	"errors"
	"net/http"

	"github.com/runlog/runlog/event"
)

// This file begins the response of a tail. Its status cannot change afterwards, so the run and the cursor are checked first.

// start checks the request and begins the response. hasBody reports whether events must follow.
func (t *tail) start(ctx context.Context) (hasBody bool, err error) {
	// Begin repeats the function while there is no leader, and can open the response meanwhile. located is false if it gives up.
	var page event.Page
	located, err := t.Begin(ctx, func() (err error) {
		page, err = t.locate(ctx)
		return err
	})
	if !located || err != nil {
		return false, err
	}
	readerHasWholeRun := page.Ended && t.sel.from >= page.Tail
	if t.SSE && readerHasWholeRun {
		if !t.Opened {
			t.Opened = true
			t.C.Writer.WriteHeader(http.StatusNoContent) // tells an EventSource to stop
		}
		return false, nil
	}
	return t.C.Request.Method != http.MethodHead, t.openResponse(ctx, &page)
}

// locate checks that the run and the cursor exist. It returns a page with the run's tail, and with whether the run has ended.
func (t *tail) locate(ctx context.Context) (page event.Page, err error) {
	// Wait until this node is as fresh as the request demands.
	if err := t.api.State.Settle(ctx, t.sel.run, t.sel.fresh); err != nil {
		return page, err
	}
	// If the run or the offset is missing, Prove lets the node catch up and reads again, so that "not found" is certain.
	err = t.api.State.Prove(ctx, func() error {
		page, err = t.api.Reader.Records(ctx, t.sel.run, t.sel.from, 1, 1) // the smallest read: one event
		return t.pastEnd(ctx, &page, err)
	})
	return page, err
}

// pastEnd turns a cursor after the end of an ended run into an empty page. There is nothing to wait for; a
// server-sent event stream then gets 204.
func (t *tail) pastEnd(ctx context.Context, page *event.Page, err error) error {
	if !t.SSE || !errors.Is(err, event.ErrOffsetOutOfRange) {
		return err
	}
	run, runErr := t.api.Reader.RunHead(ctx, t.sel.run)
	if runErr != nil || !run.Ended {
		return err
	}
	*page = event.Page{Tail: run.Tail, Ended: true}
	return nil
}

// openResponse sends the headers, and the snapshot if the reader needs one. A snapshot has the messages and the state so far, for
// a reader that joins in the middle of the run (connect.go). located is the result of locate.
func (t *tail) openResponse(ctx context.Context, located *event.Page) error {
	switch t.snapshot.when {
	case snapshotNow:
		return t.sendSnapshot(ctx)
	case snapshotAfterFirstEvent:
		if err := t.awaitFirstEvent(ctx); err != nil {
			return err
		}
		return t.sendSnapshot(ctx)
	case snapshotSentEarlier:
		// The later events must still be converted to fit the snapshot that the reader has.
		if err := t.restoreConverter(ctx); err != nil {
			return err
		}
	}
	// The events of an ended run may be in the archive, and reading them can fail. So the response opens only with their first
	// page. Otherwise a reader would get 200 and no event each time that it reconnects, and never the reason.
	if located.Ended && t.sel.from < located.Tail && t.C.Request.Method != http.MethodHead {
		return nil
	}
	return t.Open()
}
