package tier

import (
	"math/rand/v2"
	"os"
	"strconv"
)

// LogFileBytes is the size of the log's files for a node in the test's process. To allocate the usual size takes longer than
// many tests. make soak uses the usual size.
var LogFileBytes = Pick(4<<20, 0)

// Pick returns soak in make soak, and usual in the other tiers.
func Pick[T any](usual, soak T) T {
	if Soak {
		return soak
	}
	return usual
}

// SeedOffset is the value of RUNLOG_SEED_OFFSET, or 0. A test adds it to its fixed seeds, so that make fresh gets other
// cases.
var SeedOffset, _ = seedFrom("RUNLOG_SEED_OFFSET")

// Seeds returns usual seeds, from [SeedOffset] on. In make soak it adds fresh seeds until there are soak of them. Put
// the seed into the name of the subtest: if RUNLOG_SEED is set, Seeds returns only that seed, so a failure can be
// repeated.
func Seeds(usual, soak int) []uint64 {
	if seed, ok := seedFrom("RUNLOG_SEED"); ok {
		return []uint64{seed}
	}
	seeds := make([]uint64, Pick(usual, soak))
	for i := range seeds {
		seeds[i] = SeedOffset + uint64(i)
		if i >= usual {
			seeds[i] = uint64(rand.Uint32())
		}
	}
	return seeds
}

func seedFrom(variable string) (seed uint64, ok bool) {
	text := os.Getenv(variable)
	if text == "" {
		return 0, false
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		panic(variable + ": " + err.Error())
	}
	return seed, true
}
