package docs

import (
	"strings"
	"testing"
)

// Readers find their way in a manual with few pages. Show a new feature in the guide to its topic, with an example. Its rules for
// rare cases belong in the reference, and those that only a maintainer needs in a comment.
func TestSize(t *testing.T) {
	t.Parallel()
	limits := map[string]int{"manual": 47, "internals": 5, "decisions": 23}
	counts := map[string]int{}
	for path := range pages(t) {
		part := "manual"
		switch {
		case strings.HasSuffix(path, "AGENTS.md"):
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
