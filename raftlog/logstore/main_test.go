package logstore

import (
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	tier.Checks(25) // each case syncs many files
	m.Run()
}
