package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// ErrResultDropped is the error of [Client.Result] for a run whose agent has returned a value to a host that does not publish results.
var ErrResultDropped = errors.New("the host has dropped the result. Give it the option Result")

// ResultDroppedKey is the field of a RUN_FINISHED's metadata with which a host causes [ErrResultDropped]. Its value is true.
const ResultDroppedKey = "runlog.resultDropped"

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

// Result waits for the end of a run, and returns the result in its RUN_FINISHED. That is nil if the agent has returned
// none. If the host has dropped it, the error is [ErrResultDropped]. If the run does not complete, it is a [*NotCompleted]. If no
// node responds, it is [ErrUnavailable].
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
		if err == nil && run.Status == event.StatusCompleted && run.Result == nil {
			err = c.checkNotDropped(ctx, run)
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

// checkNotDropped reads the RUN_FINISHED of a run without a result.
func (c *Client) checkNotDropped(ctx context.Context, run event.Run) error {
	if run.TerminalOffset == nil {
		return nil
	}
	page, err := c.Events(ctx, run.RunID, EventsQuery{From: *run.TerminalOffset, Limit: 1, Linearizable: true})
	if err != nil || len(page.Records) == 0 {
		return err
	}
	var end struct{ Metadata map[string]json.RawMessage }
	if json.Unmarshal(page.Records[0].Raw, &end) == nil && string(end.Metadata[ResultDroppedKey]) == "true" {
		return ErrResultDropped
	}
	return nil
}
