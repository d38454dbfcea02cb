//go:build e2e

package arch

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Functions of bash replace the programs that .ci/run calls. The steps in FAILING fail, and the step js runs DURING_JS.
const fakeSteps = `
ends() { [[ " ${FAILING:-} " != *" $1 "* ]]; }
scripts/need.sh() { true; }
scripts/old-binary.sh() { true; }
scripts/go-tests.sh() { ends "$1"; }
test/run() { [ "$1" != js ] || eval "${DURING_JS:-}"; ends "$1"; }
xargs() { cat >/dev/null; }
python/check() { true; }
python/environment() { true; }
.ci/lint() { ends lint; }
go() { echo "${FAKE_GO:-}"; }
git() { if [ "$1" = clone ]; then mkdir "$4"; else command git "$@"; fi; }
make() { true; }
node() { true; }
npm() { true; }
`

// checkout is a repository that has only the scripts of CI, on a machine on which no step has passed.
type checkout struct {
	t         *testing.T
	dir       string
	variables []string
}

func newCheckout(t *testing.T) *checkout {
	home := t.TempDir()
	c := &checkout{t, t.TempDir(), []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "BASH_ENV=" + home + "/functions", "CHROMIUM=true"}}
	if err := os.WriteFile(filepath.Join(home, "functions"), []byte(fakeSteps), 0o600); err != nil {
		t.Fatal(err)
	}
	source, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	c.bash(`(cd "$SOURCE" && cp --parents .ci/run scripts/{suites,inputs}.sh "$OLDPWD") && git init -q && git add .`, "SOURCE="+source)
	return c
}

// bash runs some lines, which may fail, and returns their output.
func (c *checkout) bash(lines string, variables ...string) string {
	script := exec.CommandContext(c.t.Context(), "bash", "-c", lines)
	script.Dir, script.Env = c.dir, slices.Concat(c.variables, variables)
	out, err := script.CombinedOutput()
	return fmt.Sprintf("%s(%v)", out, err)
}

// timed returns the steps that have a row in the report of .ci/run.
func timed(output string) (steps []string) {
	for _, row := range regexp.MustCompile(`(?m)^([a-z-]+)( +[\d.]+){3}`).FindAllStringSubmatch(output, -1) {
		steps = append(steps, row[1])
	}
	return steps
}

func TestCIRunsEachStepWhateverFails(t *testing.T) {
	t.Parallel()
	for breadth, command := range map[string]string{"narrow": ".ci/run", "all": ".ci/run all"} {
		out := newCheckout(t).bash(command, "FAILING=lint js")
		if !strings.HasSuffix(out, "== failed: lint js\n(exit status 1)") {
			t.Fatalf("%s must fail, and name both failed steps:\n%s", breadth, out)
		}
		got, want := timed(out), strings.Fields(suites(t, breadth))
		if !slices.Equal(got[:2], []string{"install", "lint"}) || !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s has timed the steps %v, want %v", breadth, got, want)
		}
	}
}

func TestCISkipsOnlyStepsThatHavePassedWithTheSameInputs(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	const run = ".ci/run js race"
	for _, turn := range []struct{ name, lines, want string }{
		{"one step fails", "mkdir -p js/src fsm; echo a >js/src/a.js; echo a >fsm/a.go; FAILING=js " + run, "js race"},
		{"it runs again", run, "js"},
		{"nothing has changed", run, ""},
		{"a commit changes no content", "git add .; git -c user.name=n -c user.email=n@example.com commit -qm m; " + run, ""},
		{"all skips none", ".ci/run all js race", "js race"},
		{"a file of one step", "echo b >js/src/a.js; " + run, "js"},
		{"the change is undone", "echo a >js/src/a.js; " + run, ""},
		{"a new file", "touch js/src/b.js; " + run, "js"},
		{"a new name", "mv js/src/{b,c}.js; " + run, "js"},
		{"a new mode", "chmod +x js/src/c.js; " + run, "js"},
		{"a deleted file", "rm js/src/a.js; " + run, "js"},
		{"a file of both steps", "echo b >fsm/a.go; " + run, "js race"},
		{"a file that no step lists", "touch unknown; " + run, "js race"},
		{"another toolchain", "FAKE_GO=newer " + run, "js race"},
		{"a variable that a file names", "STEPS_ONLY=few " + run, "js race"},
		{"another variable", "UNHEARD_OF=1 " + run, ""},
		{"a file changes during its step", "echo c >js/src/c.js; DURING_JS='echo d >js/src/c.js' " + run, "js"},
		{"so its old content has not passed", "echo c >js/src/c.js; " + run, "js"},
		{"all fails with the same inputs", "FAILING=js .ci/run all js race", "js race"},
		{"so the pass no longer counts", run, "js"},
	} {
		out := c.bash(turn.lines)
		if got := strings.Join(timed(out), " "); got != turn.want {
			t.Fatalf("%s: has run %q, want %q\n%s", turn.name, got, turn.want, out)
		}
		skipped := strings.TrimSpace(strings.TrimPrefix("js race", turn.want))
		if names := strings.Contains(out, "with the same inputs: "+skipped+"\n"); names != (skipped != "") {
			t.Fatalf("%s: the report must name the skipped steps %q\n%s", turn.name, skipped, out)
		}
	}
}

func TestFilesSelectTheirSteps(t *testing.T) {
	t.Parallel()
	steps := slices.DeleteFunc(strings.Fields(suites(t, "narrow")), func(step string) bool {
		return slices.Contains([]string{"install", "quickstart", "lint", "tests"}, step) // each file selects them
	})
	files, err := exec.CommandContext(t.Context(), "../../scripts/inputs.sh", append([]string{"files"}, steps...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	selected := map[string][]string{}
	for line := range strings.Lines(string(files)) {
		step, file, _ := strings.Cut(strings.TrimSpace(line), "\t")
		selected[file] = append(selected[file], step)
	}
	all := strings.Join(steps, " ")
	for file, want := range map[string]string{
		"Makefile":                               all,
		"test/install":                           all,
		"go.sum":                                 all,
		"fsm/internal/rules/doc.go":              all,
		"CONTRIBUTING.md":                        "",
		"test/crash/kill_test.go":                "go",
		"test/page/freshness.test.js":            "page",
		"js/tests/steps.test.js":                 "js",
		"js/src/steps/scope.js":                  "gateway host agui export js steps stored durable tanstack page",
		"js/src/ai-sdk/host/invoke.js":           "gateway agui js stored tanstack",
		"gateway/ui/index.html":                  "gateway page",
		"python/src/runlog/_run.py":              "gateway python python-models langgraph openai-agents pydantic-ai steps stored",
		"python/src/runlog/langgraph/_invoke.py": "gateway python python-models langgraph stored",
	} {
		if got := strings.Join(selected[file], " "); got != want {
			t.Errorf("%s selects %q, want %q", file, got, want)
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
