package guard

import (
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"
)

// The recent entries return the same as a map of everything that was stored, or nothing. They keep their limits.
func TestRecentEntriesAgainstModel(t *testing.T) {
	t.Parallel()
	zeros := make([]byte, recentMaxBytes+1)
	rapid.Check(t, func(t *rapid.T) {
		var r recentEntries
		added := false // the last action was add
		model := map[uint64]int{}
		next := rapid.Uint64Range(1, 1000).Draw(t, "first")
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				size := rapid.SampledFrom([]int{0, 100, 1 << 20, len(zeros)}).Draw(t, "size")
				r.add([]*raft.Log{{Index: next, Data: zeros[:size]}})
				model[next] = size
				next++
				added = true
			},
			"truncate": func(t *rapid.T) {
				min := next - rapid.Uint64Range(0, min(next-1, 300)).Draw(t, "back")
				r.drop(min, next)
				for i := min; i <= next; i++ {
					delete(model, i)
				}
				next, added = min, false
			},
			"jump": func(t *rapid.T) {
				next += rapid.Uint64Range(1, 600).Draw(t, "gap")
				r.drop(0, next)
				clear(model)
				added = false
			},
			"": func(t *rapid.T) {
				sum := 0
				for i := uint64(0); i <= next+1; i++ {
					var l raft.Log
					if !r.get(i, &l) {
						continue
					}
					size, ok := model[i]
					if !ok || l.Index != i || len(l.Data) != size {
						t.Fatalf("entry %d: index %d with %d bytes, want %d (%v)", i, l.Index, len(l.Data), size, ok)
					}
					sum += size
				}
				if sum != r.bytes || (sum > recentMaxBytes && sum-model[next-1] > 0) {
					t.Fatalf("%d bytes held, %d counted", sum, r.bytes)
				}
				if added && !r.get(next-1, &raft.Log{}) {
					t.Fatal("the newest entry is not held")
				}
			},
		})
	})
}
