package arch

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// check runs the script of make check as if one file had changed. Functions of bash replace the programs that it calls.
func check(t *testing.T, changed, functions string) (output string, err error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "functions")
	functions = `git() { [ "$1" != diff ] || printf '%s\0' "$CHANGED"; }` + "\n" + functions
	if err := os.WriteFile(file, []byte(functions), 0o600); err != nil {
		t.Fatal(err)
	}
	script := exec.CommandContext(t.Context(), "bash", "../../scripts/check.sh")
	script.Env = append(os.Environ(), "BASH_ENV="+file, "CHANGED="+changed)
	out, err := script.CombinedOutput()
	return string(out), err
}

// In this test, one Go file has changed. go vet fails in the middle of a step, and a later step fails, too.
func TestCheckListsAllFailedSteps(t *testing.T) {
	t.Parallel()
	out, err := check(t, "event/doc.go", `
gofmt() { true; }
go() { echo true; [[ $1 != vet && $1 != build ]]; }
`)
	if want := "== failed: lint_go event\n== failed: go build ./...\n"; err == nil || !strings.HasSuffix(out, want) {
		t.Errorf("the check must fail, and end with\n%sIt returned %v after\n%s", want, err, out)
	}
}

func TestCheckTestsTheManualAfterAChangedPage(t *testing.T) {
	t.Parallel()
	for _, changed := range []string{"README.md", "docs/howto/chat.md", "docs/howto/alarms/rules.yml", "docs/markdown_table_writer.go"} {
		out, err := check(t, changed, "eval() { true; }")
		if err != nil || !strings.Contains(out, "== go test ./test/manual ") {
			t.Errorf("after a change of %s, the check returned %v after\n%s", changed, err, out)
		}
	}
}

func TestCheckNamesFilesWithoutTest(t *testing.T) {
	t.Parallel()
	for changed, hasTest := range map[string]bool{
		"event/doc.go":                           true,
		"event/command/testdata/entries/new.hex": true,
		"js/src/steps/new.js":                    true,
		"python/src/runlog/_client.py":           true,
		"docs/README.md":                         true,
		"docs/markdown_table_writer.go":          true,
		"event/new/new.go":                       false,
		"test/crash/kill_test.go":                true,
		"proptest/recorded_runs_test.go":         false,
		"js/src/new/new.js":                      false,
		"gateway/ui/new.js":                      false,
		"test/apps/new.js":                       false,
		"python/src/runlog/_new.py":              false,
		"scripts/zones.sh":                       false,
		"Makefile":                               false,
	} {
		out, err := check(t, changed, "eval() { true; }") // no planned command runs
		named := strings.Contains(out, "== found no test for "+changed+": run ")
		passed := strings.Contains(out, "== passed")
		if err != nil || named == hasTest || passed != hasTest {
			t.Errorf("%s has a test: %t. The check returned %v after\n%s", changed, hasTest, err, out)
		}
	}
}
