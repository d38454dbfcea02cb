package process

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// nameLeaseMs is how long a host's name stays locked after its machine has failed.
const nameLeaseMs = 5000

// nameLock makes sure that only one host uses a name. The holder of the lock is the process. A host that
// restarts on the same machine sees that the old process has ended, and need not wait.
type nameLock struct {
	cl     *client.Client
	lock   event.LockName
	log    *slog.Logger
	held   *client.Lock
	failed chan error
	end    context.CancelFunc
	ended  chan struct{}
}

// lockName waits until no other host has the name, and locks it. A goroutine then keeps the lock until [nameLock.release].
func lockName(ctx context.Context, cl *client.Client, prefix, name string, log *slog.Logger) (*nameLock, error) {
	l := &nameLock{cl: cl, lock: event.LockName(prefix + "host:" + name), log: log, failed: make(chan error, 1), ended: make(chan struct{})}
	// The loop needs no pause: an attempt itself waits for the holder, or retries while the cluster is unavailable.
	for logged := ""; ; {
		err := l.acquireOrReclaim(ctx)
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if errors.As(err, new(x509.UnknownAuthorityError)) || errors.As(err, new(x509.HostnameError)) { // waiting does not help
			return nil, err
		}
		if !errors.Is(err, event.ErrLeaseHeld) && !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrOutcomeUnknown) {
			return nil, err
		}
		why := "the cluster cannot be used yet; the host waits for it"
		if errors.Is(err, event.ErrLeaseHeld) {
			why = "another host has this name; this one waits until that one ends. To run both, give them different names with --name"
		}
		if why != logged {
			log.Warn(why, "name", name, "error", err)
			logged = why
		}
	}
	keeping, end := context.WithCancel(context.Background())
	l.end = end
	go l.keepLocked(keeping)
	return l, nil
}

// acquireOrReclaim acquires the lock. If the process that has it is dead, it does so at once.
func (l *nameLock) acquireOrReclaim(ctx context.Context) error {
	me := event.HolderID(thisProcess().String())
	err := l.acquire(ctx, client.Acquisition{Holder: me, LeaseMs: nameLeaseMs})
	var held *event.LeaseHeld
	if !errors.As(err, &held) {
		return err
	}
	if other, ok := parseProcess(string(held.Holder)); ok && other.dead() {
		// Only its holder can release a lock. So acquire the lock in the name of the dead process, and release it.
		staleLock, err := l.cl.Lock(ctx, l.lock, client.Acquisition{Holder: held.Holder, LeaseMs: nameLeaseMs})
		if err != nil {
			return err
		}
		if err := staleLock.Unlock(ctx); err != nil {
			return err
		}
	}
	return l.acquire(ctx, client.Acquisition{Holder: me, LeaseMs: nameLeaseMs, Wait: time.Second})
}

// acquire sets l.held if it succeeds. The lock must outlive ctx, because it is released last.
func (l *nameLock) acquire(ctx context.Context, how client.Acquisition) error {
	held, err := l.cl.Lock(context.WithoutCancel(ctx), l.lock, how)
	if err == nil {
		l.held = held
	}
	return err
}

// keepLocked acquires the lock again if it expired while the cluster was not available. It stops if another host has
// the name.
func (l *nameLock) keepLocked(ctx context.Context) {
	defer close(l.ended)
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.held.Context().Done():
		}
		for err := l.acquireOrReclaim(ctx); err != nil; err = l.acquireOrReclaim(ctx) {
			if ctx.Err() != nil {
				return
			}
			if errors.Is(err, event.ErrLeaseHeld) {
				l.failed <- fmt.Errorf("another host has the name %s now: %w", l.lock, err)
				return
			}
		}
	}
}

// lost returns a channel that reports when another host has the name.
func (l *nameLock) lost() <-chan error { return l.failed }

// release releases the name.
func (l *nameLock) release() {
	l.end()
	<-l.ended
	ctx, done := context.WithTimeout(context.Background(), time.Second)
	defer done()
	if err := l.held.Unlock(ctx); err != nil {
		l.log.Warn("the host's name stays locked for some seconds", "name", l.lock, "error", err)
	}
}
