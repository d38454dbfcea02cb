package stored

import "testing"

// TestOverlayLimits: only logs with earlier records make an overlay larger, and its size has an upper limit.
func TestOverlayLimits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		logs      int
		head      LogHead
		cut, full int // MiB
	}{
		"one log":             {1, LogHead{Tail: 5}, 1, 2},
		"new logs":            {2048, LogHead{}, 1, 2},
		"continued logs":      {2048, LogHead{Tail: 5}, 9, 10},
		"the largest overlay": {2999, LogHead{Tail: 5}, 12, 13},
		"one record of each":  {60_000, LogHead{Tail: 5}, 1, 3},
	} {
		o, i, raw := NewOverlay(), 0, make([]byte, 500)
		fill := func(until func() bool) int {
			for ; !until() && o.Bytes < 20<<20; i = (i + 1) % c.logs {
				head := c.head
				head.SID = StreamID{byte(i), byte(i >> 8)}
				o.AddRecord(&head, 0, 0, raw)
			}
			return o.Bytes >> 20
		}
		if cut, full := fill(o.WantsCut), fill(o.Full); cut != c.cut || full != c.full {
			t.Errorf("%s: cut at %d MiB and full at %d, want %d and %d", name, cut, full, c.cut, c.full)
		}
	}
}
