//go:build e2e

package proptest

import "testing"

// TestStepsContinueAtEachAppend is one schedule of [TestStepsContinueUnseen] with all appends.
func TestStepsContinueAtEachAppend(t *testing.T) {
	t.Parallel()
	schedule(t, 0, func(t *testing.T, seed uint64) { stepSchedule(t, seed, 1) })
}
