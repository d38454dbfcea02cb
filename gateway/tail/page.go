package tail

import (
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
)

// maxPageBytes limits the size of a JSON page. Without it a client could get 10,000 events of the largest size
// at once.
const maxPageBytes = 4 << 20

// page responds with one JSON page. If there is no event yet, it waits for one, at most for the given time.
func (api *API) page(c *gin.Context, sel selection, wait time.Duration) error {
	ctx := c.Request.Context()
	// Wait until this node's state is as fresh as the request demands.
	if err := api.State.Settle(ctx, sel.run, sel.fresh); err != nil {
		return err
	}
	var first event.Page
	read := func() (err error) {
		first, err = api.Reader.Records(ctx, sel.run, sel.from, min(sel.limit, flow.ChunkRecords), flow.ChunkBytes)
		return err
	}
	// If the run or the offset is not found, this node may be behind. Prove then catches up with the leader, and reads again.
	if err := api.State.Prove(ctx, read); err != nil {
		return err
	}
	if wait > 0 && len(first.Records) == 0 && !first.Ended {
		if err := api.poll(c, sel.run, wait, &first, read); err != nil {
			return err
		}
	}
	api.writePage(c, sel, first)
	return nil
}

// poll repeats a read until the page has events, the run has ended, or the time is over.
func (api *API) poll(c *gin.Context, id event.RunID, wait time.Duration, page *event.Page, read func() error) error {
	watch := api.Reader.Watch(id)
	defer watch.Close()
	return api.Live.Poll(c, watch, wait, func() (bool, error) {
		// An offset beyond the run's tail does not end the poll. The page then has no events, so the poll goes on.
		if err := read(); err != nil && !errors.Is(err, event.ErrOffsetOutOfRange) {
			return false, err
		}
		return len(page.Records) > 0 || page.Ended, nil
	})
}

// writePage writes a page in parts while it reads them, so that the whole page is never in memory.
func (api *API) writePage(c *gin.Context, sel selection, p event.Page) {
	ctx, w := c.Request.Context(), c.Writer
	defer flow.RestoreDeadline(c)
	w.Header()["Content-Type"] = response.ContentTypeJSON
	response.NoCache(w.Header())
	w.WriteHeader(http.StatusOK)
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	*buf = append(*buf, `{"events":[`...)
	// next is the offset of the next event, left is how many events the page may still get, and size counts its bytes. Each
	// round encodes one read, sends it, and reads on.
	next, left, size, comma := sel.from, sel.limit, 0, ""
	for {
		for i := range p.Records {
			// p.Records has all events. withoutRecords (?records=false) leaves out only those in which a host stores its steps.
			if r := &p.Records[i]; !sel.withoutRecords || !event.IsStepRecord(r.Raw) {
				before := len(*buf)
				*buf = beginEnvelope(append(*buf, comma...), r)
				size += len(*buf) - before + len(r.Raw) + len("}")
				if api.Live.AppendEvent(c, buf, string(sel.run), r) != nil {
					return
				}
				*buf, comma = append(*buf, '}'), ","
			}
			next++
		}
		api.Live.EventsRead.Add(float64(len(p.Records)))
		left -= len(p.Records)
		if len(p.Records) == 0 || next >= p.Tail || left == 0 || size >= maxPageBytes {
			break
		}
		if err := api.Live.Write(c, *buf); err != nil {
			return
		}
		*buf = (*buf)[:0]
		var err error
		if p, err = api.Reader.Records(ctx, sel.run, next, min(left, flow.ChunkRecords), flow.ChunkBytes); err != nil {
			// Log the error, unless the request has ended, or the cause is an archive that cannot be read.
			if ctx.Err() == nil && !response.IsArchive(err) {
				api.Logger.Error("page cut off", "run", sel.run, "offset", next, "error", err)
			}
			panic(http.ErrAbortHandler) // an incomplete response must not look complete
		}
	}
	*buf = append(*buf, `],"tail":`...)
	*buf = response.AppendOffset(*buf, p.Tail)
	// Without the step records, the client cannot compute the next offset from the last event.
	if sel.withoutRecords {
		*buf = response.AppendOffset(append(*buf, `,"next":`...), next)
	}
	*buf = append(*buf, `,"ended":`...)
	*buf = strconv.AppendBool(*buf, p.Ended)
	*buf = append(*buf, '}')
	_ = api.Live.Write(c, *buf) // the client may be gone
}
