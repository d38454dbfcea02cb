//go:build e2e

package manual

import (
	"testing"

	"github.com/runlog/runlog/internal/test/localnode"
)

func TestMain(m *testing.M) {
	defer localnode.Discard()
	m.Run()
}
