package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBackupThatIsCutOffFails(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		io.WriteString(w, "RUNLOGB1")
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}))
	defer node.Close()
	dir := t.TempDir()
	file := filepath.Join(dir, "runs.backup")
	if err := os.WriteFile(file, []byte("the last backup"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, output := range []string{"-", file} {
		if code, _, stderr := runlog("backup", "--server", node.URL, "--output="+output); code != exitFailed || !strings.Contains(stderr, "The backup is incomplete") {
			t.Errorf("to %s: exit code %d: %s", output, code, stderr)
		}
	}
	left, _ := os.ReadDir(dir)
	if kept, err := os.ReadFile(file); len(left) != 1 || string(kept) != "the last backup" {
		t.Errorf("the folder has %v, and the file has %q, %v", left, kept, err)
	}
}
