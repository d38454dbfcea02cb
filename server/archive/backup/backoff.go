package backup

import (
	"context"
	"time"

	"github.com/runlog/runlog/server/archive/bucket"
)

// maxPause is the longest pause after a failure, as a multiple of Config.Interval. It is short, because writes are not
// backed up meanwhile.
const maxPause = 60

// retryPause makes one goroutine wait between failed attempts, with a backoff. Another goroutine can end the wait early.
type retryPause struct {
	backoff bucket.Backoff
	ended   chan struct{} // capacity 1
}

func newRetryPause(interval time.Duration) retryPause {
	return retryPause{bucket.Backoff{First: interval, Most: maxPause * interval}, make(chan struct{}, 1)}
}

// after waits after an attempt with the result err. It returns at once after a success.
func (p *retryPause) after(ctx context.Context, err error) {
	if again := p.backoff.After(err); err != nil {
		p.until(ctx, again)
	}
}

// until waits until a time, or until the pause is ended.
func (p *retryPause) until(ctx context.Context, t time.Time) {
	timer := time.NewTimer(time.Until(t))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.ended:
	case <-ctx.Done():
	}
}

// end ends the present pause, or else the next one. Any goroutine can call it.
func (p *retryPause) end() {
	select {
	case p.ended <- struct{}{}:
	default:
	}
}
