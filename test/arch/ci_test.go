//go:build e2e

package arch

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Functions of bash replace the programs that .ci/run calls. The linters and the suite js fail.
const fakeSteps = `
scripts/need.sh() { true; }
scripts/old-binary.sh() { true; }
scripts/e2e.sh() { [ "${SUITES:-}" != js ]; }
python/environment() { true; }
.ci/lint() { echo "FAIL a type"; false; }
xargs() { cat >/dev/null; }
go() { true; }
git() { mkdir "$4"; }
make() { true; }
`

func TestCIRunsEachStepWhateverFails(t *testing.T) {
	t.Parallel()
	functions := filepath.Join(t.TempDir(), "functions")
	if err := os.WriteFile(functions, []byte(fakeSteps), 0o600); err != nil {
		t.Fatal(err)
	}
	for breadth, args := range map[string][]string{"narrow": nil, "all": {"all"}} {
		script := exec.CommandContext(t.Context(), "../../.ci/run", args...)
		script.Env = append(os.Environ(), "BASH_ENV="+functions, "SUITES=")
		out, err := script.CombinedOutput()
		if err == nil || !strings.HasSuffix(string(out), "== failed: lint js\n") {
			t.Fatalf("%s must fail, and name both failed steps. It returned %v after\n%s", breadth, err, out)
		}
		var timed []string
		for _, row := range regexp.MustCompile(`(?m)^([a-z-]+)( +[\d.]+){3}`).FindAllSubmatch(out, -1) {
			timed = append(timed, string(row[1]))
		}
		want := strings.Fields(suites(t, breadth))
		if !slices.Equal(timed[:2], []string{"install", "lint"}) || !slices.Equal(slices.Sorted(slices.Values(timed)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s has timed the steps %v, want %v", breadth, timed, want)
		}
	}
}

func TestBudgetsOfCIFitIn45Minutes(t *testing.T) {
	t.Parallel()
	if minutes, err := strconv.ParseFloat(suites(t, "narrow", "budget"), 64); err != nil || minutes > 45 {
		t.Errorf("the steps have %v minutes (%v): take those of a new suite from another, or leave it to .ci/run all", minutes, err)
	}
}

func suites(t *testing.T, breadth string, args ...string) string {
	t.Helper()
	script := exec.CommandContext(t.Context(), "../../scripts/suites.sh", args...)
	script.Env = append(os.Environ(), "RUNLOG_BREADTH="+breadth)
	out, err := script.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}
