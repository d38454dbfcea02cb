//go:build e2e

package archive_test

import "testing"

func TestLeaderDiesAtEachStep(t *testing.T) { testLeaderDies(t, 1) }
