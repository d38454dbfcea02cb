package replay

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/createhint"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// In a replay, a host sends all events of a run again, from the start. The node compares them with the log (it aligns them),
// and appends those that are missing. This file writes the response, which can begin while the request's body still arrives.

// beat is the interval of empty lines in the response while events of the replay are still waiting to be
// written.
const beat = time.Second

// responder writes the response to a replay. That is either one JSON value at the end, or NDJSON: a line whenever the replay
// makes progress, and empty lines meanwhile.
type responder struct {
	live     *flow.Live
	problems *prometheus.CounterVec
	logger   *slog.Logger
	c        *gin.Context
	lines    bool // the client wants NDJSON with progress
	rc       *http.ResponseController
	writing  chan struct{} // a lock for writes, which the heartbeat can try without waiting
	opened   bool          // the response has begun
	behind   bool          // some received events are not in the log yet
	reported int           // the value of "through" in the last line
	stop     chan struct{}
	once     sync.Once
	done     sync.WaitGroup
}

func newResponder(api *API, c *gin.Context) *responder {
	return &responder{
		live: api.Live, problems: api.Problems, logger: api.Logger, c: c, lines: request.AcceptedForm(c.Request.Header) == request.FormNDJSON,
		rc: http.NewResponseController(flow.Unwrap(c.Writer)), writing: make(chan struct{}, 1), stop: make(chan struct{}),
	}
}

// progress writes a line about how far the replay has come, if the client wants progress and there is some.
// The first line is sent before any event.
func (a *responder) progress(r *replay) error {
	if !a.lines {
		return nil
	}
	a.writing <- struct{}{}
	defer func() { <-a.writing }()
	// through is how many events of the body are finished: the log has them, or does not need them.
	through := r.align.Through()
	a.behind = through < r.align.Taken()
	if a.opened && through == a.reported {
		return nil
	}
	a.reported = through
	line := strconv.AppendInt([]byte(`{"through":`), int64(through), 10)
	line = strconv.AppendInt(append(line, `,"appended":`...), int64(r.align.Appended()), 10)
	line = response.AppendOffset(append(line, `,"tail":`...), r.align.Tail())
	// The token names the log index of the last append. A read with this token sees that append on any node.
	if r.index > 0 {
		line = append(append(append(line, `,"token":"`...), replica.FormatToken(r.index)...), '"')
	}
	if r.cancelled {
		line = append(line, `,"cancelRequested":true`...)
	}
	if !a.opened {
		a.opened = true
		h := a.c.Writer.Header()
		h["Content-Type"] = response.ContentTypeNDJSON
		response.NoCache(h)
		h.Set("X-Accel-Buffering", "no")
		h.Set("Trailer", replica.TokenHeader)
		a.c.Writer.WriteHeader(http.StatusOK)
		a.done.Go(a.beat)
	}
	return a.write(append(line, '}', '\n'))
}

// write sends bytes to the reader at once.
func (a *responder) write(b []byte) error {
	_ = a.rc.SetWriteDeadline(a.live.Deadline())
	if _, err := a.c.Writer.Write(b); err != nil {
		return err
	}
	return flow.IgnoreUnsupported(a.rc.Flush())
}

// beat writes an empty line at intervals while the log lacks some of the received events, unless another line is being written.
func (a *responder) beat() {
	tick := time.NewTicker(beat)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			select {
			case a.writing <- struct{}{}:
				if a.behind {
					_ = a.write([]byte{'\n'}) // if the client is gone, the next write reports it
				}
				<-a.writing
			default:
			}
		case <-a.stop:
			return
		}
	}
}

// end stops the heartbeat and waits for it, so that nothing follows the last line.
func (a *responder) end() {
	a.once.Do(func() { close(a.stop) })
	a.done.Wait()
}

// finish responds with the result.
func (a *responder) finish(res Result, index uint64) error {
	a.end()
	if index > 0 {
		res.Token = replica.FormatToken(index)
	}
	b, err := json.Marshal(res)
	if err != nil {
		return a.fail(err)
	}
	replica.SetToken(a.c, index) // as a trailer if the response has begun
	if a.opened {
		_ = a.write(append(b, '\n'))
		return nil
	}
	return response.JSON(a.c, http.StatusOK, b)
}

// fail responds with the problem of err: as the whole response, or as the last line if the response has begun.
func (a *responder) fail(err error) error {
	// If the run does not exist, the error gets advice on how to create it.
	err = createhint.HowToCreate(err, createhint.CreateRun)
	a.end()
	if !a.opened {
		return err
	}
	p := response.ProblemOf(err)
	if p.Code == response.CodeInternal && a.c.Request.Context().Err() == nil {
		a.logger.Error("replay ended", "route", a.c.FullPath(), "error", err)
	}
	a.problems.WithLabelValues(p.Code).Inc()
	b := p.AppendJSON([]byte(`{"problem":`))
	_ = a.write(append(b, '}', '\n'))
	return nil
}
