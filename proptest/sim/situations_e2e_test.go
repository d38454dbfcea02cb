//go:build e2e

package sim

import (
	"fmt"
	"testing"
)

// TestAllSituationsOccur plays seeds until each situation has occurred. It begins behind the seeds of the first tier.
func TestAllSituationsOccur(t *testing.T) {
	const first, least, most = 100, 100, 1000
	var seen tally
	for n := uint64(0); n < least || len(seen.situations) < len(situations()); n++ {
		if n == most {
			t.Fatalf("some situations do not occur: %v", &seen)
		}
		if !t.Run(fmt.Sprint("seed=", first+n), func(t *testing.T) { seen.add(play(t, first+n)) }) {
			return
		}
	}
	t.Log(&seen)
}
