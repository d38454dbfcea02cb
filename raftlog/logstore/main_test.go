package logstore

import (
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	tier.Checks(12) // each case syncs many files
	m.Run()
}
