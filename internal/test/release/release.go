// Package release gives tests the last release. scripts/releases.sh has the table of all releases, and test/stored their data.
package release

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// Levels returns the levels of all releases, the oldest first.
func Levels(t testing.TB) (found []event.Level) {
	t.Helper()
	for line := range strings.Lines(script(t, "releases.sh")) {
		var level event.Level
		if _, err := fmt.Sscan(line, &level); err != nil {
			t.Fatal(err)
		}
		found = append(found, level)
	}
	return found
}

// LastCommit returns the short hash of the last release.
func LastCommit(t testing.TB) string {
	t.Helper()
	return script(t, "releases.sh", "last")
}

// LastBinary returns the path of the last release's binary. It is built once for each machine.
func LastBinary(t testing.TB) string {
	t.Helper()
	return script(t, "old-binary.sh", "last")
}

// Source returns a temporary folder with some paths of a commit, or with all its files.
func Source(t testing.TB, commit string, paths ...string) string {
	t.Helper()
	dir := t.TempDir()
	script(t, "old-source.sh", append([]string{commit, dir}, paths...)...)
	return dir
}

func script(t testing.TB, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command("sh", append([]string{"-c", `exec "$(dirname "$(go env GOMOD)")/scripts/$0" "$@"`, name}, args...)...)
	var problems bytes.Buffer
	cmd.Stderr = &problems
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %v: %v: %s", name, args, err, &problems)
	}
	return strings.TrimSpace(string(output))
}
