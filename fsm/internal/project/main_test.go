//go:build e2e

package project_test

import (
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	tier.Checks(30) // each case opens a machine
	m.Run()
}
