package apitest

import (
	"testing"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	tier.FilesInMemory()
	gateway.SilenceRouter()
	m.Run()
}
