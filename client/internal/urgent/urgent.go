// Package urgent marks the requests of a host that look like those of any program, but must not wait for a connection.
package urgent

import "context"

type key struct{}

// With returns a context whose requests are sent at once.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether a context comes from [With].
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
