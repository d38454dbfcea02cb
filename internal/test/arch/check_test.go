package arch

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// In this test, one Go file has changed. go vet fails in the middle of a step, and a later step fails, too.
func TestCheckListsAllFailedSteps(t *testing.T) {
	t.Parallel()
	functions := filepath.Join(t.TempDir(), "functions")
	err := os.WriteFile(functions, []byte(`
git() { [ "$1" != diff ] || printf 'event/doc.go\0'; }
gofmt() { true; }
go() { echo true; [[ $1 != vet && $1 != build ]]; }
`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	check := exec.CommandContext(t.Context(), "bash", "../../../scripts/check.sh")
	check.Env = append(os.Environ(), "BASH_ENV="+functions)
	out, err := check.CombinedOutput()
	if want := "== failed: lint_go event\n== failed: go build ./...\n"; err == nil || !strings.HasSuffix(string(out), want) {
		t.Errorf("the check must fail, and end with\n%sIt returned %v after\n%s", want, err, out)
	}
}
