package localnode

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// binaryEnv names a binary that is already built. make e2e sets it, so that all tests share one binary.
const binaryEnv = "RUNLOG_BINARY"

// builtIn is the directory of the binary, if this process has built it.
var builtIn string

var build = sync.OnceValues(func() (path string, err error) {
	if path = os.Getenv(binaryEnv); path != "" {
		return path, nil
	}
	if builtIn, err = os.MkdirTemp("", "runlog-localnode-"); err != nil {
		return "", err
	}
	path = filepath.Join(builtIn, "runlog")
	if out, err := exec.Command("go", "build", "-o", path, "github.com/runlog/runlog/cmd/runlog").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build runlog: %w: %s", err, out)
	}
	return path, os.Setenv(binaryEnv, path)
})

// Build builds the binary, unless RUNLOG_BINARY names one. Child processes then use the same binary. Only a TestMain that
// needs the binary before its tests has to call Build.
func Build() error {
	_, err := build()
	return err
}

// Discard removes the binary, if this process has built it. Call it at the end of TestMain.
func Discard() {
	if builtIn != "" {
		_ = os.RemoveAll(builtIn)
	}
}

// Binary returns the path of the binary. It calls [Build].
func Binary(t T) string {
	t.Helper()
	path, err := build()
	check(t, err)
	return path
}

// Command runs the binary to its end, and returns what it has printed.
func Command(t T, args ...string) (output string, err error) {
	t.Helper()
	b, err := exec.Command(Binary(t), args...).CombinedOutput()
	return strings.TrimSpace(string(b)), err
}
