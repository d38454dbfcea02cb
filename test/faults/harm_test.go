//go:build e2e

package faults

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/runlog/runlog/internal/test/diskfault"
)

// harm kills a node, changes one of its files, and starts the node again.
func (c *cluster) harm(change func(rnd *rand.Rand, path string, written int) error) func() {
	c.t.Helper()
	n := c.patient()
	n.Kill()
	path := pickFile(c, n.Dir)
	written, err := diskfault.Written(path)
	if err != nil {
		c.t.Fatal(err)
	}
	n.harmed = true
	if err := change(c.rnd, path, int(written)); err != nil {
		c.t.Fatal(err)
	}
	rel, _ := filepath.Rel(n.Dir, path)
	c.t.Logf("%s: %s was harmed", n.ID, rel)
	c.start(n)
	return nothing
}

var numbers = regexp.MustCompile(`[0-9]+`)

// pickFile first chooses a kind of file, and then a file of that kind. Otherwise most faults would hit the
// most frequent kind.
func pickFile(c *cluster, dir string) string {
	c.t.Helper()
	byKind := map[string][]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if i, err := d.Info(); err != nil || i.Size() == 0 {
			return err
		}
		kind := numbers.ReplaceAllString(path, "#")
		if folder := filepath.Dir(path); filepath.Base(folder) == "index" { // its files have hexadecimal names
			kind = folder
		}
		byKind[kind] = append(byKind[kind], path)
		return nil
	})
	if err != nil || len(byKind) == 0 {
		c.t.Fatalf("no files in %s: %v", dir, err)
	}
	var kinds []string
	for k := range byKind {
		kinds = append(kinds, k)
	}
	slices.Sort(kinds)
	files := byKind[kinds[c.rnd.IntN(len(kinds))]]
	return files[c.rnd.IntN(len(files))]
}

func flip(rnd *rand.Rand, path string, written int) error {
	at := rnd.IntN(written)
	return diskfault.Flip(path, int64(at), rnd.IntN(8))
}

func truncate(rnd *rand.Rand, path string, written int) error {
	return os.Truncate(path, int64(rnd.IntN(written)))
}
