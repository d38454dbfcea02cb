//go:build e2e

package raftlog

import (
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

// This is TestPowerCutAtEachStep with the other two pairs of nodes that can continue.
func TestPowerCutWithEachPair(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	testPowerCuts(t, 1)
	testPowerCuts(t, 2)
}
