package tier

import "testing"

// Large marks a test of the first tier whose sizes cost the race detector many seconds. The detector runs it only together with
// the second tier, as in make race.
func Large(t testing.TB) {
	t.Helper()
	if quickRace {
		t.Skip("too large for a quick run of the race detector")
	}
}
