//go:build e2e

package mutation

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// levelCheck matches a comparison with the level of a rule.
var levelCheck = regexp.MustCompile(`(<|>=) (command\.Level\w+)`)

// outsideApply has the files of fsm whose checks of the level do not run in Apply.
var outsideApply = []string{"fsm/upkeep/label_index.go"}

// pinning selects the tests of fsm that pin old rules. None of them draws its cases.
const pinning = "^(TestRecordedLogs|TestRareSituations|TestLimitsBelongToATenant|TestProgressClearsSuspicion|" +
	"TestTimeOfTheUpgrade|TestScheduleCountsSkippedTimes|TestReplacedInputOfAScheduleIsErased)$"

// TestOldRulesArePinned switches off each check of the level in Apply, so that the newer rule holds at every level. If no test
// fails, add a case to TestRareSituations, or delete the check.
func TestOldRulesArePinned(t *testing.T) {
	sources, checks := withLevelSwitches(t)
	program := filepath.Join(compile(t, sources, "./fsm"), "fsm.test")
	without := func(check string) ([]byte, error) {
		cmd := exec.Command(program, "-test.run="+pinning, "-test.failfast")
		cmd.Dir, cmd.Env = filepath.Join(root, "fsm"), append(os.Environ(), switchEnv+"="+check)
		return cmd.CombinedOutput()
	}
	if output, err := without(""); err != nil || len(checks) == 0 {
		t.Fatalf("with all %d checks: %v\n%s", len(checks), err, output)
	}
	for _, check := range checks {
		t.Run(check, func(t *testing.T) {
			t.Parallel()
			if output, err := without(check); !strings.Contains(string(output), "--- FAIL") {
				t.Errorf("no test fails without this check: %v", err)
			}
		})
	}
}

// withLevelSwitches returns the changed source files by their names, and the names of the switches. A check that is off compares
// with the level 0.
func withLevelSwitches(t *testing.T) (sources map[string]string, checks []string) {
	sources = map[string]string{}
	err := fs.WalkDir(os.DirFS(root), "fsm", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") || slices.Contains(outsideApply, file) {
			return err
		}
		source, err := os.ReadFile(filepath.Join(root, file))
		if !levelCheck.Match(source) {
			return err
		}
		for n, line := range strings.SplitAfter(string(source), "\n") {
			sources[file] += levelCheck.ReplaceAllStringFunc(line, func(comparison string) string {
				check := fmt.Sprintf("%s:%d %s", path.Base(file), n+1, comparison)
				checks = append(checks, check)
				return levelCheck.ReplaceAllString(comparison, fmt.Sprintf("$1 zeroIfOff(%q, $2)", check))
			})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources, checks
}
