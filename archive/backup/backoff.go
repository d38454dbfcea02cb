package backup

import (
	"context"
	"time"

	"github.com/runlog/runlog/archive/bucket"
)

// mostPause is the longest pause after a failure, in intervals. It is short, because writes are not backed up meanwhile.
const mostPause = 60

// pause is the time between the attempts of one goroutine.
type pause struct {
	backoff bucket.Backoff
	ended   chan struct{} // capacity 1
}

func newPause(interval time.Duration) pause {
	return pause{bucket.Backoff{First: interval, Most: mostPause * interval}, make(chan struct{}, 1)}
}

// after waits after an attempt with the result err. It returns at once after a success.
func (p *pause) after(ctx context.Context, err error) {
	if again := p.backoff.After(err); err != nil {
		p.until(ctx, again)
	}
}

// until waits until a time, or until the pause is ended.
func (p *pause) until(ctx context.Context, t time.Time) {
	timer := time.NewTimer(time.Until(t))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.ended:
	case <-ctx.Done():
	}
}

// end ends the present pause, or else the next one. Any goroutine can call it.
func (p *pause) end() {
	select {
	case p.ended <- struct{}{}:
	default:
	}
}
