//go:build e2e

package raftlog

import "testing"

// This is TestPowerCutAtEachStep with the other two pairs of nodes that can continue.
func TestPowerCutWithEachPair(t *testing.T) {
	t.Parallel()
	testPowerCuts(t, 1)
	testPowerCuts(t, 2)
}
