package main

import (
	"io"
	"os"
	"strings"
	"testing"
)

func TestCopyOfAPipedBackupHasNoName(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	f, release, err := (&restoreCmd{File: "-"}).open(strings.NewReader("backup"))
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("a kill would leave %v, %v", left, err)
	}
	if got, err := io.ReadAll(io.NewSectionReader(f, 0, 100)); err != nil || string(got) != "backup" {
		t.Errorf("the copy has %q, %v", got, err)
	}
}
