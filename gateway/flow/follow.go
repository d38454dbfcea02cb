package flow

import (
	"context"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/response"
)

// Next says how a live response continues after a step.
type Next int

// What can come after a step.
const (
	Wait  Next = iota // everything was sent: wait for the next change
	Again             // there may be more to send
	End               // the response is complete
)

// Follower repeats a step whenever something has changed. All live responses and long polls wait in this way.
type Follower struct {
	Live  *Live
	Watch Watch
	Until <-chan time.Time // ends the wait; nil: there is no time limit
	Idle  func() error     // is called after each Live.Heartbeat without a change; nil: nothing is called

	beat *time.Timer
	done <-chan struct{} // of the context
}

// Follow calls step, and calls it again after each change. It ends when step returns [End] or an error, when
// the time is over, and when ctx is done. When the node drains, which means that it is about to stop, Follow calls step a
// last time. When the node lags and dismisses its readers to other nodes, a wait fails with [response.ErrUnavailable].
func (f *Follower) Follow(ctx context.Context, step func() (Next, error)) error {
	f.done = ctx.Done()
	for {
		// Get the channel before the step reads, so that no change is missed in between.
		changed := f.Watch.C()
		next, err := step()
		if err != nil || next == End || f.Live.Drain.Begun() {
			return err
		}
		why := byChange
		if next == Wait {
			why, err = f.wait(ctx, changed)
		} else {
			// There is more to send, so do not wait. Only check the time limit and the context.
			select {
			case <-f.Until:
				why = byTime
			case <-f.done:
				err = context.Cause(ctx)
			default:
			}
		}
		if err != nil || why == byTime {
			return err
		}
	}
}

// wait returns when there may be something to read, or the time is over.
func (f *Follower) wait(ctx context.Context, changed <-chan struct{}) (reason, error) {
	if f.Idle == nil {
		return f.await(ctx, changed, nil)
	}
	if f.beat == nil {
		f.beat = time.NewTimer(f.Live.Heartbeat)
	}
	for {
		f.beat.Reset(f.Live.Heartbeat)
		why, err := f.await(ctx, changed, f.beat.C)
		if err != nil || why != byBeat {
			return why, err
		}
		if err := f.Idle(); err != nil {
			return why, err
		}
	}
}

// reason says why a wait has ended.
type reason int

const (
	byChange reason = iota // also if the node drains
	byTime
	byBeat
)

// await waits for a change, for a timer, or for the end of the node. beat can be nil. If ctx is done, it returns the
// cause.
func (f *Follower) await(ctx context.Context, changed <-chan struct{}, beat <-chan time.Time) (reason, error) {
	dismissed := f.Live.dismissal.C()
	// A reader that arrives during a dismissal is rejected at once.
	if closed(dismissed) {
		return byChange, response.ErrUnavailable
	}
	select {
	case <-changed:
		return byChange, nil
	case <-f.Until:
		return byTime, nil
	case <-beat:
		return byBeat, nil
	case <-f.Live.Drain:
		return byChange, nil
	case <-dismissed:
		// The reader was already waiting. It leaves after a random delay, so that not all readers leave at once.
		return byChange, leave(ctx)
	case <-f.done:
		return byChange, context.Cause(ctx)
	}
}

// Poll is for a response that begins only when there is something to send. It calls step after each change until
// step reports that it has found something, or until the time is over. It counts as a waiting reader, and removes
// the server's time limits from the response.
func (l *Live) Poll(c *gin.Context, watch Watch, wait time.Duration, step func() (found bool, err error)) error {
	if err := l.Enter(c.Request.Context()); err != nil {
		return err
	}
	defer l.Leave(c.Request.Context())
	if err := LiftDeadlines(c); err != nil {
		return err
	}
	// If this node lags, it dismisses the poll, and the client tries the other nodes. If these are silent, the client comes back
	// with little time left. So recordPoll remembers a dismissed poll, and pollTime shortens its wait when it returns.
	defer l.dismissal.recordPoll(c.Request)
	limit := time.NewTimer(l.dismissal.pollTime(c.Request, wait))
	defer limit.Stop()
	f := Follower{Live: l, Watch: watch, Until: limit.C}
	return f.Follow(c.Request.Context(), func() (Next, error) {
		found, err := step()
		if found {
			return End, err
		}
		return Wait, err
	})
}
