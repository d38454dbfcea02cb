// Package release gives tests the earlier releases. A release is named by its level, and scripts/releases.sh has the table.
package release

import (
	"bytes"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// Levels returns the levels of all releases, the oldest first.
func Levels(t testing.TB) []event.Level {
	t.Helper()
	return levels(t)
}

// SkipUntested skips a test that must build a release which this run leaves out. A narrow run builds only the last one.
func SkipUntested(t testing.TB, level event.Level) {
	t.Helper()
	if slices.Contains(Levels(t), level) && !slices.Contains(levels(t, "tested"), level) {
		t.Skipf("the release of level %d is in .ci/run all", level)
	}
}

func levels(t testing.TB, args ...string) (found []event.Level) {
	t.Helper()
	for line := range strings.Lines(script(t, "releases.sh", args...)) {
		var level event.Level
		if _, err := fmt.Sscan(line, &level); err != nil {
			t.Fatal(err)
		}
		found = append(found, level)
	}
	return found
}

// Commit returns the short hash of a release.
func Commit(t testing.TB, level event.Level) string {
	t.Helper()
	return script(t, "releases.sh", fmt.Sprint(level))
}

// Binary returns the path of a release's binary. It is built once for each machine. Binary calls [SkipUntested].
func Binary(t testing.TB, level event.Level) string {
	t.Helper()
	SkipUntested(t, level)
	return script(t, "old-binary.sh", fmt.Sprint(level))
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
