package crash

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/localnode"
)

// build returns the path of the binary. The test fails if it cannot be built. With -short, it is skipped.
func build(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts processes")
	}
	path, err := localnode.Binary()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Command runs the binary to its end and returns what it printed.
func Command(t testing.TB, args ...string) (output string, err error) {
	t.Helper()
	b, err := exec.Command(build(t), args...).CombinedOutput()
	return strings.TrimSpace(string(b)), err
}
