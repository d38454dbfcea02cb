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

// Large marks a [Long] test whose sizes or cases cost the race detector many seconds. The detector skips it in a narrow
// run, such as .ci/run without the argument all.
func Large(t testing.TB) {
	t.Helper()
	Long(t)
	if race && os.Getenv("RUNLOG_BREADTH") == "narrow" {
		t.Skip("too large for a narrow run of the race detector")
	}
}
