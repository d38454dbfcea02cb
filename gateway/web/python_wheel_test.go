package web

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
)

// The wheel has every module of the source folder, and its RECORD lists each file with the right hash.
func TestWheel(t *testing.T) {
	t.Parallel()
	b, err := packWheel("1.2.3")
	if err != nil {
		t.Fatal(err)
	}
	archive, err := zip.NewReader(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	record, err := fs.ReadFile(archive, wheelInfo("1.2.3")+"RECORD")
	if err != nil {
		t.Fatal(err)
	}
	if lines := bytes.Count(record, []byte("\n")); lines != len(archive.File) {
		t.Errorf("RECORD has %d lines for %d files", lines, len(archive.File))
	}
	source := os.DirFS("../../python/src")
	err = fs.WalkDir(source, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".py") && !strings.HasSuffix(path, ".typed") {
			return err
		}
		content, err := fs.ReadFile(archive, path)
		sum := sha256.Sum256(content)
		if line := fmt.Appendf(nil, "%s,sha256=%s,%d\n", path, base64.RawURLEncoding.EncodeToString(sum[:]), len(content)); !bytes.Contains(record, line) {
			t.Errorf("RECORD lacks %q", line)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
