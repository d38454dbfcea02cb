//go:build e2e

package faults

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/event"
)

// The faults of the bucket lose no packs, because the nodes of these tests keep no copies. Package archive tests lost packs.

// layArchive creates the directory of the archive. Its path is a symbolic link, so that it can be unmounted in one step.
func (c *cluster) layArchive(roundEvery time.Duration) {
	c.archive, c.roundEvery = filepath.Join(c.Dir, "archive"), roundEvery
	c.mount("volume")
}

// mount makes the path of the archive show a directory of the test.
func (c *cluster) mount(name string) {
	c.t.Helper()
	dir, link := filepath.Join(c.Dir, name), c.archive+".new"
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Symlink(dir, link), os.Rename(link, c.archive)); err != nil {
		c.t.Fatal(err)
	}
}

// backupObjects returns the files in the folder log or base.
func (c *cluster) backupObjects(folder string) []string {
	files, _ := filepath.Glob(filepath.Join(c.archive, "*", folder, "[0-9]*")) // the pattern is valid
	return files
}

func (c *cluster) lose(file string) {
	c.t.Helper()
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) { // the leader deletes objects too
		c.t.Fatal(err)
	}
	c.lost = true
}

func unmountedArchive(c *cluster) func() {
	// A cluster without packs would move to the empty directory.
	c.awaitArchive("the archive has a pack", func(s event.ArchiveStatus) bool { return s.Packs > 0 })
	c.mount("mount point")
	time.Sleep(time.Second) // this time, plus the normal time of a fault, has at least one upload
	return func() {
		c.mount("volume")
		c.lost = true
	}
}

// olderBackup removes the objects of the backup that are written during the fault, as the restore of a copy does.
func olderBackup(c *cluster) func() {
	objects := func() []string { return append(c.backupObjects("log"), c.backupObjects("base")...) }
	copied := map[string]bool{}
	for _, file := range objects() {
		copied[file] = true
	}
	time.Sleep(time.Second)
	return func() {
		// An object that the leader adds during the removal goes too. Otherwise the backup would have a gap in its middle.
		for removed := true; removed; {
			removed = false
			for _, file := range objects() {
				if !copied[file] {
					c.lose(file)
					removed = true
				}
			}
		}
	}
}

// lostObject removes a base, or one of the newest log objects.
func lostObject(c *cluster) func() {
	files, back := c.backupObjects([]string{"log", "log", "base"}[c.rnd.IntN(3)]), c.rnd.IntN(3)
	if len(files) > 0 {
		c.lose(files[max(0, len(files)-1-back)])
	}
	return nothing
}
