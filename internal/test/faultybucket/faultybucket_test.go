package faultybucket

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/internal/test/storesuite"
	"github.com/runlog/runlog/server/archive/bucket"
)

func TestStore(t *testing.T) { storesuite.Run(t, New()) }

func TestRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New()
		b.SetObject("x", []byte("x"))
		b.SetFault(Slow(time.Second))
		for range 3 {
			var readers sync.WaitGroup
			for range 5 {
				readers.Go(func() {
					if _, err := bucket.Read(t.Context(), b, "x", 0, 1); err != nil {
						t.Error(err)
					}
				})
			}
			readers.Wait()
		}
		if b.RoundTrips() != 3 || b.Count(Get, "x") != 15 {
			t.Errorf("%d round trips and %d requests, want 3 and 15", b.RoundTrips(), b.Count(Get, "x"))
		}
	})
}

func TestFlakyHasAllOutcomes(t *testing.T) {
	b := New()
	b.SetFault(Flaky(1, 0.5))
	type outcome struct{ failed, written bool }
	seen := map[outcome]bool{}
	for i := range 50 {
		key := strconv.Itoa(i)
		err := b.Put(t.Context(), key, strings.NewReader("x"))
		seen[outcome{errors.Is(err, ErrInjected), b.Objects()[key] != nil}] = true
	}
	if len(seen) != 3 || seen[outcome{}] {
		t.Errorf("the outcomes are %+v", seen)
	}
}
