package tier

import "testing"

// Large marks a test of the first tier whose sizes cost the race detector many seconds. The detector runs it only together with
// the second tier, as in make race. It is also [Long].
func Large(t testing.TB) {
	t.Helper()
	Long(t)
	if quickRace {
		t.Skip("too large for a quick run of the race detector")
	}
}

// Long marks a simulation, or a test whose cluster works for a second or more. go test -short leaves it out.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too long for -short")
	}
}
