package foldtest

import (
	"strings"

	"pgregory.net/rapid"
)

// AnyJSON draws small JSON values whose objects share names.
func AnyJSON(depth int) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		kind := rapid.IntRange(0, 5).Draw(t, "kind")
		if depth == 0 || kind < 2 {
			return rapid.SampledFrom([]string{"null", "1", "-2.5", `"s"`, "true", `""`, "[]", "{}"}).Draw(t, "leaf")
		}
		var b strings.Builder
		n := rapid.IntRange(0, 3).Draw(t, "n")
		for i := range n {
			if i > 0 {
				b.WriteByte(',')
			}
			if kind > 2 {
				b.WriteString(`"` + []string{"a", "b", "c"}[i] + `":`)
			}
			b.WriteString(AnyJSON(depth-1).Draw(t, "value"))
		}
		if kind > 2 {
			return "{" + b.String() + "}"
		}
		return "[" + b.String() + "]"
	})
}
