package threads

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
)

const (
	maxDigests = 100
	// An answer takes no further attachment when it has this size.
	attachmentsBytes = 32 << 20
)

// getAttachments is GET /v1/threads/{threadId}/attachments. It returns attachments by their digests; see package attachment.
func (api *API) getAttachments(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	search := attachmentSearch{wanted: make(map[string]bool), answer: []byte(`{"attachments":{`)}
	for digest := range strings.SplitSeq(r.q.Text("digests"), ",") {
		if search.wanted[digest] = true; len(digest) != attachment.DigestBytes || len(search.wanted) > maxDigests {
			r.q.Fail("digests", "must be 1 to "+strconv.Itoa(maxDigests)+" digests of attachments, separated by commas")
			break
		}
	}
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	free, err := api.Folds.Answer(c.Request.Context(), func(ctx context.Context) ([]byte, error) {
		runs, err := api.Threads.ThreadRuns(ctx, r.id)
		slices.Reverse(runs) // a page usually lacks only the newest attachments
		for ; err == nil && len(runs) > 0 && !search.over(); runs = runs[1:] {
			err = search.inRun(ctx, api.Runs, runs[0])
		}
		return search.answer, err
	})
	if err != nil {
		return err
	}
	defer free()
	response.NoCache(c.Writer.Header())
	return response.JSON(c, http.StatusOK, append(search.answer, "}}"...))
}

// attachmentSearch collects the attachments of one answer.
type attachmentSearch struct {
	wanted map[string]bool // the digests that were not found yet
	answer []byte
}

func (s *attachmentSearch) over() bool {
	return len(s.wanted) == 0 || len(s.answer) >= attachmentsBytes
}

func (s *attachmentSearch) inRun(ctx context.Context, runs Records, id event.RunID) error {
	for from := event.Offset(0); !s.over(); {
		page, err := runs.Records(ctx, id, from, flow.ChunkRecords, flow.ChunkBytes)
		if err != nil && !movedOn(err) {
			return err
		}
		for _, r := range page.Records {
			s.inEvent(r.Raw)
		}
		if from += event.Offset(len(page.Records)); len(page.Records) == 0 || from >= page.Tail {
			break
		}
	}
	return nil
}

func (s *attachmentSearch) inEvent(raw []byte) {
	for found := range attachment.In(raw) {
		digest := attachment.Digest(found)
		if !s.wanted[digest] {
			continue
		}
		delete(s.wanted, digest)
		if s.answer[len(s.answer)-1] != '{' {
			s.answer = append(s.answer, ',')
		}
		s.answer = append(append(append(response.AppendString(s.answer, digest), `:"`...), found...), '"')
	}
}
