//go:build e2e

package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/release"
	"github.com/runlog/runlog/internal/version"
)

// TestUpgradeOfAnApplication installs the packages of the last release as its guides say. After an upgrade of the node, the
// commands of the current guides bring the new code. A fresh install then needs no node.
func TestUpgradeOfAnApplication(t *testing.T) {
	t.Parallel()
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	cluster, project := localnode.NewCluster(t, t.TempDir(), 1), t.TempDir()
	node := cluster.Nodes[0]
	sh := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(script, "http://127.0.0.1:4437", node.URL()))
		cmd.Dir, cmd.Env = project, append(os.Environ(), "SOURCE="+source, "NODE_URL="+node.URL(), "PATH="+project+"/env/bin:"+os.Getenv("PATH"),
			"PYTHONPATH=", "PIP_NO_INDEX=1", "PIP_NO_CACHE_DIR=1", "PIP_NO_DEPS=1", "PIP_COMPILE=0",
			"npm_config_cache="+project+"/cache", "npm_config_audit=false", "npm_config_update_notifier=false")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	const hasNewCode = `diff -rq "$SOURCE/js/src" node_modules/@runlog/client/src
		diff -rq -x __pycache__ "$SOURCE/python/src/runlog" "$(python -c 'import runlog; print(*runlog.__path__)')"`

	installAsIn := func(root string) string {
		return commandsIn(t, root+"/js/README.md", "Install") + commandsIn(t, root+"/python/README.md", "Install")
	}

	node.Binary = release.LastBinary(t)
	cluster.Start()
	sh(`tested=$("$SOURCE/python/environment" newest)
		"$tested/bin/python" -m venv env
		(cd env/lib/*/site-packages; echo "$tested"/lib/*/site-packages >tested.pth) # for httpx
		echo {} >package.json`)
	sh(installAsIn(release.Source(t, release.LastCommit(t), "js/README.md", "python/README.md")) + application)
	node.Stop()
	node.Binary = ""
	cluster.Restart(node)
	sh(application)
	sh(installAsIn(source) + application + hasNewCode)

	status, err := cluster.Client.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	v := status.Nodes[0].Version
	got := sh(`node -p 'require("./node_modules/@runlog/client/package.json").version'
		python -c 'import importlib.metadata as m; print(m.version("runlog-client"))'`)
	if got != version.NPM(v)+"\n"+version.Python(v)+"\n" {
		t.Errorf("the node has version %s, and the packages have:\n%s", v, got)
	}

	node.Stop()
	sh("rm -r node_modules cache; npm ci\n" + hasNewCode)
}

// application records a run with a step in both languages.
const application = `node --input-type=module -e '
import { runlog } from "@runlog/client";
const log = runlog(process.env.NODE_URL);
await (await log.record((run) => run.step("a", () => 1))).done;
await log.close();'
python -c '
import asyncio, os, runlog
async def agent(run):
    await run.step("a", lambda step: 1)
async def main():
    async with runlog.Client([os.environ["NODE_URL"]]) as log:
        assert (await log.record(agent)).status == "completed"
asyncio.run(main())'
`

// commandsIn returns the first block of code in a section of the manual.
func commandsIn(t *testing.T, path, section string) string {
	t.Helper()
	guide, err := os.ReadFile(path)
	block := regexp.MustCompile("(?s)## " + section + "\n.*?```\\w*\n(.*?)```").FindSubmatch(guide)
	if block == nil {
		t.Fatalf("%s has no commands (%v)", path, err)
	}
	return string(block[1])
}
