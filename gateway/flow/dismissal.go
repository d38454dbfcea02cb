package flow

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// A stale node cannot know whether another node is better. So it dismisses its readers only for a moment, and serves those
// that come back until the next dismissal. If the whole cluster has no leader, readers then neither spin nor give up.
const (
	// dismissFor includes the next request of a reader, because the Go client tries the same node once more.
	dismissFor = time.Second
	// serveFor is longer than a long poll of the packages.
	serveFor = 9 * time.Second
	// askEvery is how often a node that is up to date is asked again.
	askEvery = 500 * time.Millisecond
)

// dismissal tells waiting readers to try another node.
type dismissal struct{ begun atomic.Value }

// C returns a channel that is closed during a dismissal, or when the next one begins.
func (d *dismissal) C() chan struct{} {
	c, _ := d.begun.Load().(chan struct{})
	return c
}

// reset lets readers wait again.
func (d *dismissal) reset() { d.begun.Store(make(chan struct{})) }

// DismissWhile sends waiting readers to other nodes whenever this one is stale: their streams end, and their long polls
// fail. It returns when the node drains.
func (l *Live) DismissWhile(stale func() bool) {
	ctx, stop := l.Drain.Context(context.Background())
	defer stop()
	for pause := askEvery; sleep.For(ctx, pause) == nil; {
		pause = askEvery
		if stale() {
			close(l.dismissal.C())
			_ = sleep.For(ctx, dismissFor) // the loop notices a drain
			l.dismissal.reset()
			pause = serveFor
		}
	}
}
