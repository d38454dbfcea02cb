package localnode

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// BinaryAt builds the binary of an earlier commit in dir and returns its path. It needs git and tar, and a clone that has
// the commit.
func BinaryAt(commit, dir string) (string, error) {
	root, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	source, binary := filepath.Join(dir, commit), filepath.Join(dir, "runlog-"+commit)
	if err := os.Mkdir(source, 0o755); err != nil {
		return "", err
	}
	for _, args := range [][]string{
		{"git", "-C", string(bytes.TrimSpace(root)), "archive", "-o", source + ".tar", commit},
		{"tar", "-xf", source + ".tar", "-C", source},
		{"go", "build", "-C", source, "-buildvcs=false", "-o", binary, "./cmd/runlog"},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("build commit %s: %s: %w: %s", commit, args[0], err, out)
		}
	}
	return binary, nil
}
