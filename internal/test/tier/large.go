package tier

import (
	"flag"
	"testing"
)

// Large marks a [Long] test whose sizes cost the race detector many seconds. The detector runs it only with the tag e2e,
// as in make race.
func Large(t testing.TB) {
	t.Helper()
	Long(t)
	if quickRace {
		t.Skip("too large for a quick run of the race detector")
	}
}

// Long puts a test into the second tier because of its time. It also runs if the flag -run selects it, in make check, and
// with the race detector. The call must be the first line of the test, where scripts/tagged-tests.sh finds it.
func Long(t testing.TB) {
	t.Helper()
	if onlyFirst && flag.Lookup("test.run").Value.String() == "" {
		t.Skip("a long test: select it with -run, or add -tags e2e")
	}
}
