package state

import (
	"errors"
	"maps"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Flushes happen before, during and after the scan that fills the cache.
func TestPendingInterruptsEqualTheStore(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var cache PendingInterrupts
		var scanning Interrupts
		store, filled := Interrupts{}, false
		t.Repeat(map[string]func(*rapid.T){
			"flush": func(t *rapid.T) {
				key := stored.InterruptKey{ID: stored.Fingerprint{rapid.ByteMax(3).Draw(t, "id")}}
				raised := &stored.Interrupt{Status: event.InterruptPending, Index: rapid.Uint64().Draw(t, "index")}
				i := rapid.SampledFrom([]*stored.Interrupt{nil, raised, {Status: event.InterruptResolved}}).Draw(t, "change")
				if delete(store, key); i == raised {
					store[key] = i
				}
				o := stored.NewOverlay()
				o.SetInterrupt(key, i)
				cache.flushed(o)
			},
			"list": func(t *rapid.T) {
				all, fill := cache.All()
				if fill != (!filled && scanning == nil) || (filled || all != nil) && !reflect.DeepEqual(all, store) {
					t.Fatalf("the cache has %v, and the store %v; fill: %v", all, store, fill)
				}
				if fill {
					scanning = maps.Clone(store)
				}
			},
			"end the scan": func(t *rapid.T) {
				if scanning == nil {
					t.Skip()
				}
				err := rapid.SampledFrom([]error{nil, errors.New("damaged")}).Draw(t, "error")
				cache.Fill(scanning, err)
				scanning, filled = nil, err == nil
			},
		})
	})
}
