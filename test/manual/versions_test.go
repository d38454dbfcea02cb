package manual

import (
	"cmp"
	"regexp"
	"strings"
	"testing"
)

var (
	pinned        = regexp.MustCompile(`([\w-]+)(?:\[[\w,-]+\])?==([\w.]+)`)
	testedRow     = regexp.MustCompile("(?m)^\\| `([\\w-]+)` \\| ([\\w.]*) ?\\| ([\\w.]+) \\|$")
	installLine   = regexp.MustCompile(`pip install (.*)`)
	adapterRange  = regexp.MustCompile(`Framework\("([\w-]+)", oldest="([\d.]+)", newest="([\d.]+)"\)`)
	sentryForNode = regexp.MustCompile(`"@sentry/node": "(.*?)"`)
	interpreters  = regexp.MustCompile(`oldest_python=(\S+) newest_python=(\S+)`)
)

// locked returns the versions of the packages in one environment of the Python tests.
func locked(t *testing.T, environment string) map[string]string {
	t.Helper()
	versions := map[string]string{}
	for _, pin := range pinned.FindAllStringSubmatch(file(t, "python/requirements/"+environment+".txt"), -1) {
		versions[pin[1]] = pin[2]
	}
	return versions
}

func TestTestedVersionsAreLocked(t *testing.T) {
	oldest, newest := locked(t, "oldest"), locked(t, "newest")
	python := interpreters.FindStringSubmatch(file(t, "python/environment"))
	oldest["python"], newest["python"] = python[1], python[2]
	for name, version := range locked(t, "neighbours") {
		newest[name] = cmp.Or(newest[name], version)
	}

	table := section(t, "compatibility.md#tested-versions")
	rows := testedRow.FindAllStringSubmatch(table, -1)
	if len(rows) == 0 || len(rows) != strings.Count(table, "\n| `") {
		t.Fatalf("only %d rows have the form | `name` | oldest | newest |", len(rows))
	}
	for _, row := range rows {
		if name := row[1]; row[2] != oldest[name] || row[3] != newest[name] {
			t.Errorf("compatibility.md has %s, but the tests use %q and %q", row[0], oldest[name], newest[name])
		}
	}
	sentry := sentryForNode.FindStringSubmatch(file(t, "test/js/package.json"))
	if !strings.Contains(table, "`@sentry/node` "+sentry[1]) {
		t.Errorf("compatibility.md does not name @sentry/node %s", sentry[1])
	}
}

func TestInstallLinesNameTestedVersions(t *testing.T) {
	newest, all := locked(t, "newest"), pages(t)
	all["examples/langgraph"] = file(t, "examples/langgraph/README.md")
	named := map[string]bool{}
	for path, text := range all {
		for _, pin := range pinned.FindAllStringSubmatch(strings.Join(captures(installLine, text), " "), -1) {
			named[pin[1]] = true
			if pin[2] != newest[pin[1]] {
				t.Errorf("%s installs %s, but the tests use %q", path, pin[0], newest[pin[1]])
			}
		}
	}
	for _, name := range []string{"langgraph", "deepagents", "openai-agents", "openai", "pydantic-ai-slim"} {
		if !named[name] {
			t.Errorf("no guide installs the tested version of %s", name)
		}
	}
}

func TestAdaptersWarnOutsideTestedVersions(t *testing.T) {
	oldest, newest := locked(t, "oldest"), locked(t, "newest")
	for _, adapter := range []string{"langgraph", "openai_agents"} {
		declared := adapterRange.FindStringSubmatch(file(t, "python/src/runlog/"+adapter+"/_private_api.py"))
		name, first, last := declared[1], declared[2], declared[3]
		if !strings.HasPrefix(oldest[name], first+".") || !strings.HasPrefix(newest[name], last+".") {
			t.Errorf("%s/_private_api.py has %s, but the tests use %s and %s", adapter, declared[0], oldest[name], newest[name])
		}
	}
}
