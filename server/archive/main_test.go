package archive

import (
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	tier.FilesInMemory()
	m.Run()
}
