package manual

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

var link = regexp.MustCompile(`\]\(([^)#\s]*)(#[^)\s]*)?\)`)

var notInAnchor = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

// anchors returns the fragments that GitHub gives a page's headings.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for line := range strings.Lines(text) {
		heading, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " ")
		if !ok || line[0] != '#' {
			continue
		}
		slug := notInAnchor.ReplaceAllString(strings.ToLower(strings.TrimSpace(heading)), "")
		found["#"+strings.ReplaceAll(slug, " ", "-")] = true
	}
	return found
}

func TestLinks(t *testing.T) {
	t.Parallel()
	all, anchorsOf := pages(t), map[string]map[string]bool{}
	for page, text := range all {
		anchorsOf[page] = anchors(text)
	}
	for page, text := range all {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			target, fragment := m[1], m[2]
			if strings.Contains(target, "://") {
				continue
			}
			path := page
			if target != "" {
				path = strings.TrimPrefix(filepath.Join(filepath.Dir(page), target), "../docs/")
			}
			if _, err := os.Stat(filepath.Join(docsFolder, path)); err != nil {
				t.Errorf("%s links to %s, which is not there", page, target)
				continue
			}
			if fragment != "" && !anchorsOf[path][fragment] {
				t.Errorf("%s links to %s%s, which has no such heading", page, target, fragment)
			}
		}
	}
}

// The manual stays short enough to read. Rare cases belong in the types and docstrings.
func TestLength(t *testing.T) {
	t.Parallel()
	const maxWords, maxWordsOfAFramework = 70_000, 1_500
	generated := []string{"reference/routes.md", "reference/flags.md", "reference/metrics.md", "reference/errors.md"}
	words := 0
	for path, text := range pages(t) {
		if !strings.HasPrefix(path, "../") && !slices.Contains(generated, path) {
			words += len(strings.Fields(text))
		}
	}
	if words > maxWords {
		t.Errorf("the written manual has %d words, want at most %d", words, maxWords)
	}
	for framework := range strings.FieldsSeq("ai-sdk tanstack-ai copilotkit langgraph pydantic-ai adk openai-agents") {
		if words := len(strings.Fields(page(t, "howto/"+framework+".md"))); words > maxWordsOfAFramework {
			t.Errorf("howto/%s.md has %d words, want at most %d", framework, words, maxWordsOfAFramework)
		}
	}
}

// commitHash finds a short or a whole hash. A part of an id, as in chat-4d6d7adb, is none.
var commitHash = regexp.MustCompile(`[^\w-]([0-9a-f]{7,12}|[0-9a-f]{40})\b`)

// The manual describes the present product. Only the page on compatibility names earlier versions.
func TestNoCommitHashes(t *testing.T) {
	t.Parallel()
	all := pages(t)
	all["openapi.yaml"] = page(t, "openapi.yaml")
	for path, text := range all {
		var hashes []string
		for _, m := range commitHash.FindAllStringSubmatch(text, -1) {
			if word := m[1]; strings.ContainsAny(word, "abcdef") && strings.ContainsAny(word, "0123456789") && word != "ed25519" {
				hashes = append(hashes, word)
			}
		}
		if (len(hashes) > 0) != (path == "reference/compatibility.md" || path == "../CHANGELOG.md") {
			t.Errorf("%s names the commits %q. Commits belong only in reference/compatibility.md and the changelog", path, hashes)
		}
	}
}

var (
	goTest  = regexp.MustCompile("go test ([^`\n]+)")
	folders = regexp.MustCompile(`(?:^| )\./([\w/]+)`)
	chosen  = regexp.MustCompile(`-run '?([^' ]+)`)
)

// TestShownTests holds the commands by which the pages have readers run tests to the tests that there are.
func TestShownTests(t *testing.T) {
	t.Parallel()
	checked := 0
	for path, text := range pages(t) {
		for _, command := range goTest.FindAllStringSubmatch(text, -1) {
			run := chosen.FindStringSubmatch(command[1])
			if run == nil {
				continue
			}
			for _, folder := range folders.FindAllStringSubmatch(command[1], -1) {
				names := testsOf(t, folder[1], strings.Contains(command[1], "-tags e2e"))
				for name := range strings.SplitSeq(strings.ReplaceAll(run[1], `\|`, "|"), "|") { // a table escapes it
					name, _, _ = strings.Cut(name, "/")
					if checked++; !regexp.MustCompile(`(?m)^func (?:Test|Fuzz)\w*` + strings.TrimPrefix(strings.TrimSuffix(name, "$"), "Test") + `\w*\(`).MatchString(names) {
						t.Errorf("%s has go test run %s in %s, where there is none with these tags", path, name, folder[1])
					}
				}
			}
		}
	}
	if checked < 10 {
		t.Errorf("only %d commands found", checked)
	}
}

// testsOf returns the source of a package's tests in the first tier, or in the first two.
func testsOf(t *testing.T, folder string, e2e bool) (source string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, folder, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range files {
		if text := read(t, path); e2e || !strings.HasPrefix(text, "//go:build e2e") {
			source += text
		}
	}
	return source
}

// said finds what a page quotes from a node's log or from an error: msg="…" in an example, or a phrase of at least
// three words in code style. It ends at the first number or name.
var said = regexp.MustCompile("(?:msg=\"|`)([a-z]+(?:[ ,:;'-]+[a-z]+){2,})[^`\n]*[`\"]")

// foreign has the messages of libraries and of the system that pages quote, and commands.
var foreign = regexp.MustCompile(`^(heartbeat timeout reached|failed to (make|copy|install) |runlog |np[mx]? |sudo |go (run|test|get|mod|doc) |make |kubectl |podman |docker )`)

// TestMessages holds the messages that the pages for operators quote to the source, so that operators find them in their logs.
func TestMessages(t *testing.T) {
	t.Parallel()
	var source strings.Builder
	for _, folder := range []string{"cmd", "server", "event", "fsm", "internal", "raftlog"} {
		err := filepath.WalkDir(filepath.Join(root, folder), func(path string, d fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				source.WriteString(read(t, path))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	checked := 0
	for path, text := range pages(t) {
		if !strings.HasPrefix(path, "howto/") && path != "reference/operations.md" && path != "reference/retention.md" {
			continue
		}
		for _, m := range said.FindAllStringSubmatch(text, -1) {
			if strings.Count(m[1], " ") < 2 || foreign.MatchString(m[1]) {
				continue
			}
			if checked++; !strings.Contains(source.String(), m[1]) {
				t.Errorf("%s quotes %q, which no node says", path, m[1])
			}
		}
	}
	if checked < 10 {
		t.Errorf("only %d messages found", checked)
	}
}

// TestLimits holds the table of limits to the constants.
func TestLimits(t *testing.T) {
	t.Parallel()
	text := page(t, "reference/limits.md")
	for row, value := range map[string]string{
		"an event's JSON | ":   fmt.Sprintf("%d MiB, nesting at most %d deep", event.MaxEventBytes>>20, event.MaxDepth),
		"an append's body | ":  fmt.Sprintf("%d MiB, 1,000 events", event.MaxBatchBytes>>20),
		"metadata of a run | ": fmt.Sprintf("%d KiB", event.MaxMetadataBytes>>10),
	} {
		if !strings.Contains(text, "| "+row+value) {
			t.Errorf("reference/limits.md does not say %q", row+value)
		}
	}
	if event.MaxBatchEvents != 1000 || grammar.MaxOpenSpans != 1024 || event.MaxIDBytes != 256 {
		t.Error("a limit changed that reference/limits.md names")
	}
}

// Each alarm links to its own section of the manual, and each section has an alarm.
func TestAlarms(t *testing.T) {
	t.Parallel()
	rules, text := page(t, "howto/alarms/rules.yml"), page(t, "howto/monitor.md")
	alarms := regexp.MustCompile(`(?s)- alert: (\w+)\n.*?runbook_url: [^\n]*/docs/howto/monitor.md#(\w+)`).FindAllStringSubmatch(rules, -1)
	if sections := strings.Count(text, "\n### Runlog"); len(alarms) != sections || sections != strings.Count(rules, "- alert:") {
		t.Errorf("%d of %d alarms have a link, and there are %d sections", len(alarms), strings.Count(rules, "- alert:"), sections)
	}
	for _, a := range alarms {
		if a[2] != strings.ToLower(a[1]) || !strings.Contains(text, "\n### "+a[1]+"\n") {
			t.Errorf("%s links to #%s, which is not its section", a[1], a[2])
		}
	}
}

// The page on the architecture names each folder at the top of the repository that has a Go package.
func TestPackages(t *testing.T) {
	t.Parallel()
	text := page(t, "internals/architecture.md")
	files, err := filepath.Glob(filepath.Join(root, "*", "doc.go"))
	if err != nil || len(files) < 7 { // the engine has so many folders
		t.Fatalf("%d packages found: %v", len(files), err)
	}
	for _, path := range files {
		if folder := filepath.Base(filepath.Dir(path)); !strings.Contains(text, "["+folder+"](") && folder != "examples" {
			t.Errorf("internals/architecture.md does not name %s", folder)
		}
	}
}

// Each figure of the README links to the section that has it. A new measurement must change both.
func TestReadmeFigures(t *testing.T) {
	t.Parallel()
	figure := regexp.MustCompile(`\[(\d[^\]]*)\]\(docs/reference/performance.md(#[\w-]+)\)`)
	figures := figure.FindAllStringSubmatch(file(t, "README.md"), -1)
	if len(figures) != 3 {
		t.Errorf("the README has %d figures, want two wins and one loss", len(figures))
	}
	withoutCommas := strings.NewReplacer(",", "").Replace
	sections := strings.Split(withoutCommas(page(t, "reference/performance.md")), "\n## ")
	for _, f := range figures {
		cell := regexp.MustCompile(`\| ` + regexp.QuoteMeta(withoutCommas(f[1])) + ` [(|]`)
		if !slices.ContainsFunc(sections, func(s string) bool { return anchors("## " + s)[f[2]] && cell.MatchString(s) }) {
			t.Errorf("the README says %s, but reference/performance.md%s does not", f[1], f[2])
		}
	}
}

// The guide shows the example of server.Run, which the compiler checks. TestRun of that package runs such a node.
func TestServerExample(t *testing.T) {
	t.Parallel()
	body := regexp.MustCompile(`(?s)func ExampleRun\(\) \{(.*?\n)\}`).FindStringSubmatch(file(t, "server/example_test.go"))
	if body == nil {
		t.Fatal("package server has no ExampleRun")
	}
	if block := "```go" + strings.ReplaceAll(body[1], "\n\t", "\n") + "```"; !strings.Contains(page(t, "howto/cluster.md"), block) {
		t.Errorf("howto/cluster.md does not show\n%s", block)
	}
}
