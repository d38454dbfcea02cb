package arch

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"testing"
)

// forcedVersions has the settings with which npm installs packages together that do not accept each other.
var forcedVersions = map[string]*regexp.Regexp{
	"package.json": regexp.MustCompile(`"overrides"\s*:|--legacy-peer-deps`),
	".npmrc":       regexp.MustCompile(`(?m)^\s*(legacy-peer-deps|force)\b`),
}

// A forced pair of packages is one that no user has, so it can hide a fault. Give libraries that need different versions a
// package each, as test/models/tanstack-providers does.
func TestNoPackageForcesVersionsOnNpm(t *testing.T) {
	t.Parallel()
	root := os.DirFS("../..")
	checked := 0
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (entry.Name() == "node_modules" || entry.Name() == ".git") {
			return fs.SkipDir
		}
		setting, ok := forcedVersions[path.Base(name)]
		if !ok {
			return nil
		}
		checked++
		text, err := fs.ReadFile(root, name)
		if found := setting.Find(text); found != nil {
			t.Errorf("%s has %s", name, found)
		}
		return err
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}
