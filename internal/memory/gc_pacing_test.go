package memory

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
)

const mib = 1 << 20

// TestPace runs a node with a constant load for a minute, and reads how much its heap then grows between two collections.
func TestPace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what       string
		load       int64 // allocated bytes per second
		live, read int64
		want       int64
	}{
		{"idle", 0, 20 * mib, 5 * mib, minGrowth},
		{"some appends", 10 * mib, 20 * mib, 5 * mib, minGrowth},
		{"many appends", 60 * mib, 20 * mib, 5 * mib, 60 * mib},
		{"more than that", 1000 * mib, 40 * mib, 5 * mib, maxGrowth},
		{"much data", 1000 * mib, 150 * mib, 20 * mib, 90 * mib},
		{"much data with pointers", 60 * mib, 500 * mib, 200 * mib, 200 * mib},
	} {
		p, h, since := pace{growth: minGrowth}, heap{live: c.live, read: c.read}, int64(0)
		growth := int64(0)
		for range 60 {
			growth = int64(p.next(h)) * c.live / 100
			since += c.load
			h.collections += uint64(since / growth)
			since %= growth
		}
		if growth < c.want*9/10 || growth > c.want*11/10 {
			t.Errorf("%s: the heap grows by %d MiB, want %d", c.what, growth/mib, c.want/mib)
		}
	}
}

// TestReadHeap: the runtime knows the names, and data without pointers is not read. The test changes the pace of its process
// and puts it back.
func TestReadHeap(t *testing.T) {
	data := make([]byte, 64*mib)
	runtime.GC()
	if h := readHeap(); h.collections == 0 || h.live < 64*mib || h.read <= 0 || h.read >= 64*mib {
		t.Errorf("%+v with %d MiB in use", h, len(data)/mib)
	}
	runtime.KeepAlive(data)
	before := debug.SetGCPercent(123)
	defer debug.SetGCPercent(before)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	Pace(ctx)
	if now := debug.SetGCPercent(123); now != 123 {
		t.Errorf("the percentage is %d after the end", now)
	}
}

// TestNextCollection: the channel is closed by a collection, and not before.
func TestNextCollection(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	collected := nextCollection()
	select {
	case <-collected:
		t.Fatal("closed without a collection")
	default:
	}
	runtime.GC()
	<-collected
}
