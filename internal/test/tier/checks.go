package tier

import (
	"flag"
	"os"
	"strconv"
)

// Checks sets how many cases each rapid.Check of a package tries. Call it from TestMain. The variable RAPID_CHECKS, which make
// soak sets, and the flag -rapid.checks have priority.
func Checks(usual int) {
	if os.Getenv("RAPID_CHECKS") != "" {
		return
	}
	if err := flag.Set("rapid.checks", strconv.Itoa(usual)); err != nil {
		panic(err)
	}
}
