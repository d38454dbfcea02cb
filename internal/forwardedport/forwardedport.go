package forwardedport

import "context"

type key struct{}

// Mark returns the context for the requests to such a port. advertised is the node's address in its own network.
func Mark(ctx context.Context, advertised string) context.Context {
	return context.WithValue(ctx, key{}, advertised)
}

// Address returns the address that [Mark] has stored, and whether there is a mark.
func Address(ctx context.Context) (advertised string, ok bool) {
	advertised, ok = ctx.Value(key{}).(string)
	return advertised, ok
}
