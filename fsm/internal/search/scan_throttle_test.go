package search

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// In virtual time, two scans share one processor. They get less while the node applies entries.
func TestPace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var applied atomic.Uint64
		shared := &throttle{idle: 1, busy: 0.25, applied: applied.Load}
		var ends []time.Duration
		for _, writes := range []uint64{0, 1} {
			start := time.Now()
			var scans sync.WaitGroup
			var paces []*pace
			for range 2 {
				paces = append(paces, shared.begin())
			}
			for _, p := range paces {
				scans.Go(func() {
					var err error
					for i := 0; i < 10 && err == nil; i++ {
						time.Sleep(scanSlice) // its work
						applied.Add(writes)
						err = p.step(t.Context())
					}
				})
			}
			scans.Wait()
			for _, p := range paces {
				p.end()
			}
			ends = append(ends, time.Since(start))
		}
		if want := []time.Duration{20 * scanSlice, 80 * scanSlice}; !slices.Equal(ends, want) {
			t.Errorf("the scans took %v, want %v", ends, want)
		}
	})
}
