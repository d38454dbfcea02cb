// Package remotewait lets code deep in a call tell its caller that it is about to wait for another server. The caller can
// then give up a scarce resource, so that requests that need only this node do not wait too. The caller can also
// limit the wait.
package remotewait

import (
	"context"
	"time"
)

type key struct{}

// With returns a context in which [Begin] calls begin. begin can be called many times, and from several goroutines.
func With(ctx context.Context, begin func(context.Context) error) context.Context {
	return context.WithValue(ctx, key{}, begin)
}

// Begin announces a wait for another server. It can wait itself, until ctx ends. After an error the caller must not
// begin its wait.
func Begin(ctx context.Context) error {
	if begin, ok := ctx.Value(key{}).(func(context.Context) error); ok {
		return begin(ctx)
	}
	return nil
}

type timeoutKey struct{}

// WithPatience returns a context in which [Patience] returns d.
func WithPatience(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, timeoutKey{}, d)
}

// Patience returns the timeout for one response of the other server. ok is false if the caller has set no limit.
func Patience(ctx context.Context) (d time.Duration, ok bool) {
	d, ok = ctx.Value(timeoutKey{}).(time.Duration)
	return d, ok
}
