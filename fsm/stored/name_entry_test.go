package stored

import (
	"testing"

	"pgregory.net/rapid"
)

func TestNameRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *NameEntry {
		n := draw[NameEntry](t, "name")
		n.Deleted = n.Deleted || n.Purged
		return &n
	}, func(n *NameEntry) []byte { return encodeName(*n) }, pointed(DecodeName))
}
