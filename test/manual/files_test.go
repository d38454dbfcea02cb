package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	root       = "../.."
	docsFolder = root + "/docs"
)

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// file returns the text of a file by its path in the repository.
func file(t *testing.T, path string) string {
	t.Helper()
	return read(t, filepath.Join(root, path))
}

// page returns the text of a page by its path from the folder docs.
func page(t *testing.T, path string) string {
	t.Helper()
	return read(t, filepath.Join(docsFolder, path))
}

// pages returns the text of every page by its path from the folder docs. The main READMEs, AGENTS.md and the changelog count as pages.
func pages(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, path := range []string{"../README.md", "../AGENTS.md", "../CHANGELOG.md", "../bench/README.md", "../js/README.md", "../python/README.md"} {
		all[path] = page(t, path)
	}
	err := fs.WalkDir(os.DirFS(docsFolder), ".", func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".md") {
			all[path] = page(t, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}
