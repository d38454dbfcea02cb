package manual

import (
	"io/fs"
	"strings"

	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/js"
	"github.com/runlog/runlog/python"
)

// Sources is the folder below /docs/ that has the unchanged files. They have their paths of the repository there, so
// that a link in Markdown leads to Markdown.
const Sources = "source/"

// Read returns what the node serves as /docs/{name}, and the path of that file in the repository. The guides of
// the packages are not in the folder docs.
func Read(name string) (file string, content []byte, err error) {
	switch folder, rest, _ := strings.Cut(name, "/"); folder {
	case "js":
		content, err = js.Package.ReadFile(rest)
		return name, content, err
	case "python":
		content, err = python.Package.ReadFile(rest)
		return name, content, err
	}
	content, err = docs.Pages.ReadFile(name)
	return "docs/" + name, content, err
}

// nameOf returns the address below /docs/ for a file of the repository.
func nameOf(file string) string { return strings.TrimPrefix(file, "docs/") }

// Root returns the relative address of /docs/ on the page with this name.
func Root(name string) string { return strings.Repeat("../", strings.Count(name, "/")) }

// Source returns a file of the repository, if it is a part of the manual.
func Source(file string) ([]byte, error) {
	served, content, err := Read(nameOf(file))
	// Read adds "docs/" to most names. So for the repository's "README.md", it reads "docs/README.md", which is another file.
	if served != file {
		return nil, fs.ErrNotExist
	}
	return content, err
}
