// Package urgent marks requests that must be sent at once. The client limits its concurrent requests, and queues the others.
// It exempts most requests of a host by their route or their headers. This mark is for the rest, such as a host's read of its run.
package urgent

import "context"

type key struct{}

// With returns a context whose requests are sent at once.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether a context comes from [With].
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
