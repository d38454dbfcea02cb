// Package sleep waits for a time, but not longer than a context lasts.
package sleep

import (
	"context"
	"time"
)

// For waits until d has passed or ctx is done. It returns ctx.Err(), so nil means that the caller can continue.
func For(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}
