package logstore

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/damage"
)

// TestCheckFiles: each file counts that the next start needs, and none that the log has deleted itself.
func TestCheckFiles(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	open := func() *Log { return &Log{closableLog: must(openWAL(dir, 4096, slog.New(slog.DiscardHandler)))} }
	log := open()
	for index := range uint64(13) {
		check(log.closableLog.StoreLog(&raft.Log{Index: index + 1, Data: make([]byte, 1500)}))
	}
	check(log.closableLog.DeleteRange(1, 6))
	for range 2 { // the files are first created, and then opened
		files := must(filepath.Glob(filepath.Join(dir, "*")))
		if len(files) < 3 {
			t.Fatalf("there is no sealed segment: %v", files)
		}
		for _, file := range files {
			check(log.CheckFiles())
			check(os.Rename(file, file+".away"))
			if err := log.CheckFiles(); !errors.Is(err, damage.ErrLog) {
				t.Errorf("without %s: %v", file, err)
			}
			check(os.Rename(file+".away", file))
		}
		check(log.closableLog.Close())
		log = open()
	}
	check(log.closableLog.Close())
}
