package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// Lock is a held lock that is renewed in the background. A paused holder learns late that its lock has expired.
// Therefore send the lock's epoch to the protected resource, and let the resource reject smaller epochs.
type Lock struct {
	leases    *leases
	name      event.LockName
	epoch     event.Epoch
	leaseTime time.Duration
	ctx       context.Context // for the work under the lock, like the context of a request in net/http
	cancel    context.CancelCauseFunc
	renewed   sync.WaitGroup
}

// ErrLockLapsed is the cause of a lock's ended context when the lock could not be renewed in time.
var ErrLockLapsed = errors.New("the lock could not be renewed in time")

func lockPath(name event.LockName) string { return "/v1/locks/" + url.PathEscape(string(name)) }

// Lock acquires a lock at a higher epoch than ever before, and renews it until Unlock is called or ctx is done.
// Refusal: [event.ErrLeaseHeld], when another holder still has the lock after the wait.
func (c *leases) Lock(ctx context.Context, name event.LockName, a Acquisition) (*Lock, error) {
	requestedAt := time.Now()
	got, err := c.acquire(ctx, lockPath(name), a)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	// The server's response gives the duration if the caller did not choose one.
	l := &Lock{leases: c, name: name, epoch: got.Epoch, leaseTime: time.Duration(max(a.LeaseMs, got.ExpiresInMs)) * time.Millisecond}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	l.renewed.Go(func() { l.renew(requestedAt) })
	return l, nil
}

// Epoch is the lock's fencing token.
func (l *Lock) Epoch() event.Epoch { return l.epoch }

// Context returns the context for the work under the lock. It ends when the lock is lost ([event.ErrFenced]),
// or when it may be lost because it was not renewed in time ([ErrLockLapsed]).
func (l *Lock) Context() context.Context { return l.ctx }

// Unlock ends the renewals and releases the lock. It is no error if the lock was already lost.
func (l *Lock) Unlock(ctx context.Context) error {
	l.cancel(context.Canceled)
	l.renewed.Wait()
	_, err := l.leases.do(ctx, &call{method: http.MethodDelete, path: lockPath(l.name), header: epochHeader(l.epoch), repeatable: true})
	if err != nil && !errors.Is(err, event.ErrFenced) {
		return fmt.Errorf("unlock %s: %w", l.name, err)
	}
	return nil
}

// renew renews the lock three times per lease time, and more often while renewals fail. Each attempt may use
// another server. If acquiring the lock took long, it renews at once, because the time of the grant is not
// known.
func (l *Lock) renew(requestedAt time.Time) {
	// last is the time from which the lease counts. A renewal may take only until that lease is over.
	last, next := time.Now(), requestedAt.Add(l.leaseTime/3)
	for sleep.For(l.ctx, time.Until(next)) == nil {
		began := time.Now()
		ctx, stop := context.WithDeadline(l.ctx, last.Add(l.leaseTime))
		// The lease time 0 keeps the lock's present one. The last argument limits one attempt.
		_, err := l.leases.renew(ctx, lockPath(l.name), l.epoch, 0, min(l.leaseTime/3, l.leases.defaultAttemptTimeout))
		stop()
		switch {
		case err == nil:
			last, next = began, began.Add(l.leaseTime/3)
		case errors.Is(err, event.ErrFenced):
			l.cancel(err)
		case time.Since(last) >= l.leaseTime:
			l.cancel(fmt.Errorf("%w: %w", ErrLockLapsed, err))
		default:
			next = time.Now().Add(l.leaseTime / 10)
		}
	}
}
