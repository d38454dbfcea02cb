package replay

import (
	"net/http"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
)

// In a replay, a host sends a run's events from the start, although the log already has some of them. This file reads the body
// of such a request while it arrives. body_events.go splits it into events.

// piece is the part of a body that arrived together.
type piece struct {
	events []event.Event
	err    error // what has stopped the reading after these events. io.EOF: the body is complete
	end    bool  // err is io.EOF
}

// body reads a request body that can stay open for long. A goroutine reads the next piece while the last one
// is being appended. Everything that arrives meanwhile becomes one batch.
type body struct {
	pieces chan piece
	stop   chan struct{}
	once   sync.Once
	done   sync.WaitGroup
	ended  bool // the body was read to its regular end. [replay.follow], which takes the pieces, sets it
	rc     *http.ResponseController
	header http.Header
}

// openBody begins to read the request's body. The caller closes it.
func openBody(c *gin.Context) (*body, error) {
	b := &body{
		pieces: make(chan piece), stop: make(chan struct{}),
		rc: http.NewResponseController(flow.Unwrap(c.Writer)), header: c.Writer.Header(),
	}
	// The response shows progress while the body is still being read.
	if err := flow.IgnoreUnsupported(b.rc.EnableFullDuplex()); err != nil {
		return nil, err
	}
	s := &eventStream{r: c.Request.Body}
	if c.Request.Body == nil {
		s.r = http.NoBody
	}
	b.done.Go(func() {
		defer s.release()
		for {
			p := s.readPiece()
			select {
			case b.pieces <- p:
			case <-b.stop:
				return
			}
			if p.err != nil {
				return
			}
		}
	})
	return b, nil
}

// abort stops reading before the body has ended. The connection cannot be used again.
func (b *body) abort() {
	b.once.Do(func() {
		close(b.stop)
		b.header.Set("Connection", "close")                          // no effect if the response has begun
		_ = flow.IgnoreUnsupported(b.rc.SetReadDeadline(time.Now())) // wakes a Read that waits
	})
}

// close waits for the reading goroutine.
func (b *body) close() {
	if !b.ended {
		b.abort()
	}
	b.done.Wait()
}
