package fsm

import (
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	tier.Checks(30) // most cases open several machines
	tier.FilesInMemory()
	m.Run()
}
