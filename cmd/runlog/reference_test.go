package main

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/runlog/runlog/docs"
)

func TestCommandReference(t *testing.T) {
	t.Parallel()
	text := commandReference()
	for _, want := range []string{
		"## runlog cluster remove\n",
		"| `--id=n1` | `RUNLOG_ID` | required | This node's id.",
		"| `--[no-]voter` | `RUNLOG_VOTER` | true |",
		"| `--check` |  |  |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the reference has no %q", want)
		}
	}
	for _, hidden := range []string{"demo-host", "--clock-offset", "${"} {
		if strings.Contains(text, hidden) {
			t.Errorf("the reference shows %s", hidden)
		}
	}
}

// unknownWord returns the first subcommand or flag that the command line does not have, or "".
func unknownWord(root *kong.Node, words []string) string {
	node := root
next:
	for _, word := range words {
		if word == "--" {
			break
		}
		if name, isFlag := strings.CutPrefix(word, "--"); isFlag {
			name, _, _ = strings.Cut(name, "=")
			for _, group := range node.AllFlags(false) {
				for _, flag := range group {
					if name == flag.Name || name == "no-"+flag.Name {
						continue next
					}
				}
			}
			return word
		}
		for _, child := range node.Children {
			if child.Name == word {
				node = child
				continue next
			}
		}
		if !node.Leaf() && regexp.MustCompile(`^[a-z-]+$`).MatchString(word) {
			return word
		}
	}
	return ""
}

// The commands in the manual, and that of the Kubernetes manifests, use only subcommands and flags that exist.
func TestShownCommandsExist(t *testing.T) {
	t.Parallel()
	root := newParser(new(commandLine)).Model.Node
	shown := regexp.MustCompile("(?m)(?:^ *(?:\\$ |sudo -u runlog )?|`)runlog ([a-z][^`|#;)\n]*)")
	code := regexp.MustCompile("(?s)```.*?```|`[^`\n]+`")
	checked := 0
	err := fs.WalkDir(docs.Pages, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".md") {
			return err
		}
		page, err := docs.Pages.ReadFile(name)
		text := strings.Join(code.FindAllString(strings.ReplaceAll(string(page), "\\\n", " "), -1), "\n")
		for _, m := range shown.FindAllStringSubmatch(text, -1) {
			checked++
			if word := unknownWord(root, strings.Fields(m[1])); word != "" {
				t.Errorf("%s shows runlog %s, but there is no %s", name, m[1], word)
			}
		}
		return err
	})
	if err != nil || checked < 100 {
		t.Errorf("%d commands found: %v", checked, err)
	}

	manifests, err := os.ReadFile("../../packaging/kubernetes/runlog.yaml")
	if err != nil {
		t.Fatal(err)
	}
	flags := regexp.MustCompile(`--[a-z-]+=`).FindAllString(string(manifests), -1)
	if word := unknownWord(root, append([]string{"serve"}, flags...)); word != "" || len(flags) < 5 {
		t.Errorf("the manifests have the flags %v, and serve has no %q", flags, word)
	}
}
