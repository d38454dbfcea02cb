//go:build soak

package stored

import "testing"

// LimitNameRanges sets how many ranges of names the states of a benchmark keep in memory.
func LimitNameRanges(b *testing.B, ranges uint32) {
	before := defaultNameLimits
	b.Cleanup(func() { defaultNameLimits = before })
	defaultNameLimits.ranges = ranges
}
