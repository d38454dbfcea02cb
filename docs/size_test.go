package docs

import (
	"strings"
	"testing"
)

// Readers find their way in a manual with few pages. Show a new feature in the guide to its topic, with an example. A rule belongs
// in the reference only if it changes what a user writes or does. Other rules belong in a comment.
func TestSize(t *testing.T) {
	t.Parallel()
	limits := map[string]int{"manual": 50, "internals": 5, "decisions": 23}
	counts := map[string]int{}
	for path := range pages(t) {
		part := "manual"
		switch {
		case strings.HasSuffix(path, "AGENTS.md"), strings.HasSuffix(path, "bench/README.md"):
			continue
		case strings.HasPrefix(path, "internals/"):
			part = "internals"
		case strings.HasPrefix(path, "adr/"):
			part = "decisions"
		}
		counts[part]++
	}
	for part, limit := range limits {
		if got := counts[part]; got > limit {
			t.Errorf("%s: %d pages, but the limit is %d", part, got, limit)
		}
	}
}
