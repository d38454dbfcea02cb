package docs

import (
	"strings"
	"testing"
)

// People read a short manual to the end. If a new feature does not fit, shorten something else, or move details to
// openapi.yaml, to the help of a flag, or to a comment. Words are counted like wc -w does.
func TestSize(t *testing.T) {
	t.Parallel()
	type size struct{ pages, words int }
	limits := map[string]size{"manual": {36, 44_000}, "internals": {5, 11_500}, "decisions": {23, 6_500}}
	sizes := map[string]size{}
	for path, text := range pages(t) {
		part := "manual"
		switch {
		case strings.HasSuffix(path, "AGENTS.md"):
			continue
		case strings.HasPrefix(path, "internals/"):
			part = "internals"
		case strings.HasPrefix(path, "adr/"):
			part = "decisions"
		}
		sizes[part] = size{sizes[part].pages + 1, sizes[part].words + len(strings.Fields(text))}
	}
	for part, limit := range limits {
		if got := sizes[part]; got.pages > limit.pages || got.words > limit.words {
			t.Errorf("%s: %d pages and %d words, but the limits are %d and %d", part, got.pages, got.words, limit.pages, limit.words)
		}
	}
}
