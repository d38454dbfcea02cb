package erase

import (
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// After the deletion, the content is still in the files of the nodes and in the archive. This file polls the cluster until it has
// left all these locations.

// The pause between two polls grows, because a large store can take hours.
const (
	firstPause = 250 * time.Millisecond
	maxPause   = time.Second
)

// follow returns the state of the erasure in each location. With Job.Wait, it starts the erasure, prints its progress, and
// returns when no location is worth waiting for any more.
func (j *Job) follow(ctx context.Context) (event.Erasure, error) {
	watches := make(map[string]*locationWatch)
	// The first request has the log index 0, and the response names the index up to which deletions are erased. Later requests
	// repeat this index, so that they all follow the same erasure.
	for index, pause := uint64(0), firstPause; ; pause = min(pause+firstPause, maxPause) {
		erasure, err := j.requestErasure(ctx, index, j.Wait)
		if err != nil || !j.Wait {
			return erasure, err
		}
		index = erasure.Index
		working := false
		for _, location := range locationsOf(&erasure) {
			if watches[location.name] == nil {
				watches[location.name] = new(locationWatch)
			}
			w := watches[location.name]
			if w.last != location.ErasureProgress && location.State != event.ErasureDone {
				fmt.Fprintln(j.Progress, cli.OneLine(location.String()))
			}
			working = w.worthWaiting(location.ErasureProgress, time.Now(), j.Timeout) || working
		}
		if !working {
			return erasure, nil
		}
		if err := sleep.For(ctx, pause); err != nil {
			return erasure, err
		}
	}
}

// requestErasure reads the state of the erasure, and can start it.
func (j *Job) requestErasure(ctx context.Context, index uint64, start bool) (event.Erasure, error) {
	if start {
		return j.Client.StartErasure(ctx, index)
	}
	return j.Client.Erasure(ctx, index)
}

// locationWatch is what the job keeps of a location.
type locationWatch struct {
	last event.ErasureProgress
	// The first and the last time of the present series of problems. A location that keeps failing can have the state "running"
	// between two attempts, so that state does not end the series.
	firstProblem, lastProblem time.Time
}

// worthWaiting records the present state of the location in w. It returns false if the location is done, if it needs an
// operator, or if it has had problems for longer than timeout.
func (w *locationWatch) worthWaiting(p event.ErasureProgress, now time.Time, timeout time.Duration) bool {
	w.last = p
	switch p.State {
	case event.ErasureDone, event.ErasureBlocked:
		return false
	case event.ErasurePending, event.ErasureRunning:
		return true
	}
	// The location is failing or unreachable.
	if now.Sub(w.lastProblem) > problemsApart*timeout {
		w.firstProblem = now
	}
	w.lastProblem = now
	return now.Sub(w.firstProblem) < timeout
}

// problemsApart separates two series of problems. If the last problem was more than this many timeouts ago, the next one begins a
// new series, and the location gets the whole timeout again.
const problemsApart = 10
