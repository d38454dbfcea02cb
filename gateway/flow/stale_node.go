package flow

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/remotewait"
	"github.com/runlog/runlog/internal/sleep"
)

// A stale node lags behind the cluster, so its live readers would miss new events. It dismisses them: their requests end,
// and they try another node. But it cannot know whether another node is better. So it dismisses readers only for a moment,
// and serves those that come back until the next dismissal. If the whole cluster has no leader, readers then neither spin
// nor give up.
const (
	// dismissFor is how long a dismissal lasts. It is long enough to reject the next request of a reader, too, because the Go
	// client tries the same node once more.
	dismissFor = time.Second
	// spreadOver is the part of that time in which the waiting readers leave. An older JavaScript client goes one node further
	// for each stream that ends. If three ended at once, it would be back at this node.
	spreadOver = dismissFor / 2
	// serveFor is the time between two dismissals. It is longer than a long poll of the client packages.
	serveFor = 9 * time.Second
	// returnWait limits the wait of a dismissed long poll that returns with its time used up: see [dismissal.pollTime].
	returnWait = 100 * time.Millisecond
	// checkEvery is how often a node that is up to date checks whether it has become stale.
	checkEvery = 500 * time.Millisecond
)

// dismissal tells waiting readers to try another node.
type dismissal struct {
	begun atomic.Value // the channel that C returns
	away  sync.Map     // the polls of the last dismissal: see [dismissal.pollTime]
}

// C returns the channel on which readers wait for a dismissal. It is closed when one begins, and replaced when that one ends.
func (d *dismissal) C() chan struct{} {
	c, _ := d.begun.Load().(chan struct{})
	return c
}

// reset lets readers wait again.
func (d *dismissal) reset() { d.begun.Store(make(chan struct{})) }

// leave ends the wait of a reader that was there before the dismissal, after a random delay.
func leave(ctx context.Context) error {
	_ = sleep.For(ctx, rand.N(spreadOver)) // the reader leaves in both cases
	return response.ErrUnavailable
}

// pollTime returns how long a long poll may wait. The Go client has one time limit for all attempts of a poll, and sends
// the remaining seconds in "Prefer: wait". If the other nodes were silent, it comes back with less than a second, which
// that header cannot express. So a returning poll without the header waits only for returnWait.
func (d *dismissal) pollTime(r *http.Request, wanted time.Duration) time.Duration {
	if r.Method != http.MethodGet {
		return wanted
	}
	// The request has "Prefer: wait".
	if maxWait, ok := remotewait.Patience(r.Context()); ok {
		return min(wanted, maxWait)
	}
	if _, back := d.away.Load(pollOf(r)); back {
		return min(wanted, returnWait)
	}
	return wanted
}

// pollOf returns what all attempts of a poll have in common.
func pollOf(r *http.Request) [2]string { return [2]string{r.URL.Path, r.UserAgent()} }

// recordPoll records a dismissed poll that has a time limit, so that pollTime recognises it when it returns.
func (d *dismissal) recordPoll(r *http.Request) {
	if _, limited := remotewait.Patience(r.Context()); limited && closed(d.C()) {
		d.away.Store(pollOf(r), true)
	}
}

// DismissWhile sends waiting readers to other nodes whenever this one is stale: their streams end, and their long polls
// fail. It returns when the node drains.
func (l *Live) DismissWhile(stale func() bool) {
	ctx, stop := l.Drain.Context(context.Background())
	defer stop()
	for pause := checkEvery; sleep.For(ctx, pause) == nil; {
		pause = checkEvery
		if stale() {
			l.dismissal.away.Clear()
			close(l.dismissal.C())
			_ = sleep.For(ctx, dismissFor) // the loop notices a drain
			l.dismissal.reset()
			pause = serveFor
		}
	}
}
