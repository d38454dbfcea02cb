package proptest

import (
	"flag"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/runlog/runlog/internal/test/tier"
)

var schedules = flag.Int("schedules", 0, "how many fault schedules each cluster law goes through; 0: the tier decides")

func TestMain(m *testing.M) {
	tier.Checks(40) // each case opens a state machine or a cluster
	tier.FilesInMemory()
	m.Run()
}

// seeds returns the seeds of a law's schedules. The arguments are those of [tier.Seeds].
func seeds(usual, soak int) []uint64 {
	if *schedules > 0 {
		usual, soak = *schedules, *schedules
	}
	return tier.Seeds(usual, soak)
}

// schedule runs one schedule of a law as a subtest in virtual time.
func schedule(t *testing.T, seed uint64, play func(*testing.T, uint64)) {
	t.Helper()
	t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { play(t, seed) })
	})
}
