package tail

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/response"
)

// servePage responds with one JSON page of the change feed. If there is no change yet, it waits for one, at most for the given time.
func (f *changeFeed) servePage(wait time.Duration) error {
	ctx := f.C.Request.Context()
	end := time.Now().Add(wait)
	page, err := f.locate(ctx)
	if err != nil {
		return err
	}
	if wait = time.Until(end); wait > 0 && len(page.Changes) == 0 {
		f.next = page.Next
		if err := f.poll(ctx, wait, &page); err != nil {
			return err
		}
	}
	type changeWithOffset struct {
		Offset event.Offset `json:"offset"`
		event.Change
	}
	body := struct {
		Changes []changeWithOffset `json:"changes"`
		First   event.Offset       `json:"first"`
		Tail    event.Offset       `json:"tail"`
		Next    event.Offset       `json:"next"`
	}{make([]changeWithOffset, len(page.Changes)), page.First, page.Tail, page.Next}
	for i, change := range page.Changes {
		body.Changes[i] = changeWithOffset{page.Offsets[i], change}
	}
	response.NoCache(f.C.Writer.Header())
	return response.Value(f.C, http.StatusOK, &body)
}

// poll waits for a first change, and puts what it reads into page.
func (f *changeFeed) poll(ctx context.Context, wait time.Duration, page *replica.VisibleChanges) error {
	return f.Live.Poll(f.C, f.Watch, wait, func() (bool, error) {
		next, err := f.changes.Visible(ctx, f.next, f.readLimit())
		if errors.Is(err, event.ErrOffsetOutOfRange) {
			return false, nil // this node has replaced its state, as in a repair, and has not caught up yet
		}
		if err == nil {
			*page, f.next = next, next.Next
		}
		return len(page.Changes) > 0, err
	})
}
