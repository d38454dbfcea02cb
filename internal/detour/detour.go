// Package detour lets code deep in a call tell its caller that it is about to wait for another server. The caller can
// then give up a scarce resource, so that requests that need only this node do not wait too.
package detour

import "context"

type key struct{}

// With returns a context in which [Begin] calls begin. It can be called many times, and from several goroutines.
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
