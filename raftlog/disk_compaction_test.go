package raftlog

import "testing"

func TestTrailingEntries(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		want, bytes, entries int64
		n                    uint64
	}{
		{64 << 20, 64 << 20, 20_000, 20_002}, {64 << 20, 0, 0, minTrailing}, {64 << 20, 64 << 20, 64, 64}, {1 << 20, 64 << 20, 64, minTrailing},
		{64 << 20, 100, 100, maxTrailing},
	} {
		if n := trailingEntries(c.want, c.bytes, c.entries); n != c.n {
			t.Errorf("%d of %d bytes in %d entries: %d, want %d", c.want, c.bytes, c.entries, n, c.n)
		}
	}
}
