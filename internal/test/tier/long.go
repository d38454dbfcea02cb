package tier

import (
	"flag"
	"os"
	"testing"
)

// Long puts a test into the second tier because of its time. Like a test in a file with the build tag e2e, it needs that tag.
// It also runs if the flag -run selects it.
func Long(t testing.TB) {
	t.Helper()
	if !e2e && flag.Lookup("test.run").Value.String() == "" {
		t.Skip("a long test: select it with -run, or add -tags e2e")
	}
}

// Broad leaves a test of the second tier to .ci/run all. A narrow run skips it.
func Broad(t testing.TB) {
	t.Helper()
	if os.Getenv("RUNLOG_BREADTH") == "narrow" {
		t.Skip("only .ci/run all has this test")
	}
}

// Large marks a [Long] test whose sizes or cases cost the race detector many seconds. With the detector, it is [Broad].
func Large(t testing.TB) {
	t.Helper()
	Long(t)
	if race {
		Broad(t)
	}
}
