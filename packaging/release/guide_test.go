package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

// guideScript runs the tests of the guide with the packages of a release. Only programs that it names are on the PATH, so Go
// is not. npm installs Vitest. pytest and httpx come from python/environment, through a .pth file.
const guideScript = `
tested=$("$SOURCE/python/environment" newest)
"$tested/bin/python" -m venv env
(cd env/lib/*/site-packages; echo "$tested"/lib/*/site-packages >tested.pth)
mkdir bin
for name in node npm sh sed; do ln -s "$(command -v $name)" bin/; done
system=$PWD/bin
echo {} >package.json

(
	PATH=$system
	npm install --silent --no-audit --no-fund --ignore-scripts --save-dev "$DIST"/runlog-client-*.tgz vitest@5.1.2 vite@8.4.6
	npm install --silent --no-audit --no-fund --ignore-scripts --save-optional "$DIST"/runlog-cli-*.tgz
	node_modules/.bin/runlog version
	node --test bakery.test.mjs
	sed 's/"node:test"/"vitest"/' bakery.test.mjs >other.test.mjs
	node_modules/.bin/vitest run other
	node -e 'process.exitCode = +!fs.existsSync("node_modules/@runlog/client/LICENSE")'
)

PATH=$system
env/bin/pip install --quiet --no-index "$DIST"/*.whl
env/bin/runlog version
PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 env/bin/python -m pytest -q -W error test_bakery.py
`

// TestGuide: the files of a release are enough for the tests of docs/howto/test.md. RUNLOG_DIST can name a release that exists.
func TestGuide(t *testing.T) {
	r := release{Source: filepath.Join("..", ".."), Out: cmp.Or(os.Getenv("RUNLOG_DIST"), t.TempDir()), Version: "v1.2.3", Time: time.Unix(1e9, 0).UTC()}
	if os.Getenv("RUNLOG_DIST") == "" {
		if err := r.build(t.Context(), []platform{{runtime.GOOS, runtime.GOARCH}}); err != nil {
			t.Fatal(err)
		}
	}
	guide, err := os.ReadFile(filepath.Join(r.Source, "docs", "howto", "test.md"))
	if err != nil {
		t.Fatal(err)
	}
	source, err := filepath.Abs(r.Source)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", guideScript)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "SOURCE="+source, "DIST="+r.Out, "RUNLOG_BINARY=", "NO_COLOR=1")
	for _, file := range regexp.MustCompile("(?s)```\\w+\n(?://|#) (\\S+)\n(.*?)```").FindAllSubmatch(guide, -1) {
		if err := os.WriteFile(filepath.Join(cmd.Dir, string(file[1])), file[2], 0o644); err != nil {
			t.Fatal(err)
		}
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, passed := range []string{"pass 2", "2 passed", "1 passed in"} {
		if !strings.Contains(string(out), passed) {
			t.Errorf("no test runner says %q:\n%s", passed, out)
		}
	}
}
