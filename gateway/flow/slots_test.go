package flow

import (
	"context"
	"testing"
)

type tenantClient struct {
	Client
	name string
}

func (c tenantClient) Tenant() string { return c.name }

func TestTenantLeavesSlotsToOthers(t *testing.T) {
	t.Parallel()
	slots := NewSlots(1000)
	of := func(tenant string) context.Context {
		return context.WithValue(t.Context(), ClientKey{}, tenantClient{name: tenant})
	}
	fill := func(ctx context.Context) (taken int) {
		for slots.Take(ctx) == nil {
			taken++
		}
		return taken
	}
	if a, b, rest := fill(of("a:")), fill(of("b:")), fill(t.Context()); a != 900 || b != 90 || rest != 10 {
		t.Errorf("two tenants get %d and %d slots, and others %d", a, b, rest)
	}
	for range 900 {
		slots.Free(of("a:"))
	}
	if again := fill(of("a:")); again != 810 {
		t.Errorf("after it has freed its slots, a tenant gets %d", again)
	}
}
