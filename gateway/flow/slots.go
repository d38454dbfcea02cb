package flow

import (
	"context"
	"sync"

	"github.com/runlog/runlog/gateway/response"
)

// tenantShare is how many slots a tenant can have for each one that is still free. For example, of 1000 slots, one tenant
// gets at most 900. A second tenant then gets at most 90, and 10 are left for the others.
const tenantShare = 9

// Slots limits how many of something are open at the same time. No tenant gets all of them.
type Slots struct {
	mu       sync.Mutex
	free     int
	byTenant map[string]int
}

// NewSlots returns n free slots.
func NewSlots(n int) *Slots { return &Slots{free: n, byTenant: make(map[string]int)} }

// Take reserves a slot for the request with this context until Free is called, or returns an error if there is none for it.
func (s *Slots) Take(ctx context.Context) error {
	tenant := tenantOf(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	// A client that is not bound to one tenant has the tenant "", and may take the last slot.
	if s.free == 0 || tenant != "" && s.byTenant[tenant] >= tenantShare*s.free {
		return response.ErrOverloaded
	}
	s.free--
	s.byTenant[tenant]++
	return nil
}

// Free returns the slot of the request with this context.
func (s *Slots) Free(ctx context.Context) {
	tenant := tenantOf(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free++
	if s.byTenant[tenant]--; s.byTenant[tenant] == 0 {
		delete(s.byTenant, tenant)
	}
}

func tenantOf(ctx context.Context) string {
	if client, ok := ctx.Value(ClientKey{}).(Client); ok {
		return client.Tenant()
	}
	return ""
}
