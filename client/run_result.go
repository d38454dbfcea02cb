package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// NotCompleted is the error of [Client.Result] for a run that has failed, is lost, was cancelled or has ended with an interrupt.
type NotCompleted struct {
	Run event.Run
}

// Error names the status of the run, and its error if it has one.
func (e *NotCompleted) Error() string {
	text := fmt.Sprintf("run %s has ended with the status %s", e.Run.RunID, e.Run.Status)
	if e.Run.Error != nil {
		text += ": " + e.Run.Error.Message
	}
	return text
}

// Is reports whether target is [ErrRunTimeout], and the run has timed out.
func (e *NotCompleted) Is(target error) bool {
	return target == ErrRunTimeout && e.Run.Error != nil && e.Run.Error.Code == event.CodeRunTimeout
}

const (
	// resultWait is how long a node may hold one request for the end of a run. A node that hangs delays it by this time.
	resultWait = 5 * time.Second
	// resultPause is the least time between two such requests. A node that shuts down responds at once.
	resultPause = 250 * time.Millisecond
)

// Result waits for the end of a run, and returns the result in its RUN_FINISHED. That is nil if the host has stored
// none. If the run does not complete, the error is a [*NotCompleted]. If no node responds, it is [ErrUnavailable].
func (c *Client) Result(ctx context.Context, id event.RunID) (json.RawMessage, error) {
	query := url.Values{"waitMs": {strconv.FormatInt(resultWait.Milliseconds(), 10)}}
	for {
		var run event.Run
		began := time.Now()
		a, err := c.do(ctx, &call{method: http.MethodGet, path: runPath(id, ""), query: query, repeatable: true, waitUntil: began.Add(resultWait), isLongPoll: true})
		if err == nil {
			err = decode(a, &run)
		} else if isNodeUnavailable(err) {
			// A node is alive, but not up to date. It may be the only one left, so poll again. err is nil unless ctx has ended.
			err = context.Cause(ctx)
		}
		if err == nil && !run.Ended {
			err = sleep.For(ctx, resultPause-time.Since(began))
		}
		switch {
		case err != nil:
			return nil, fmt.Errorf("result of run %s: %w", id, err)
		case run.Status == event.StatusCompleted:
			return run.Result, nil
		case run.Ended:
			return nil, &NotCompleted{run}
		}
	}
}
