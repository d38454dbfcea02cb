package stored

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/cespare/xxhash/v2"
)

// TestWhatIsNoBackup: the error says what a file is. Only a file that begins or ends like a backup is called damaged.
func TestWhatIsNoBackup(t *testing.T) {
	t.Parallel()
	backup, err := os.ReadFile("testdata/first-release.backup")
	if err != nil {
		t.Fatal(err)
	}
	var packed, archive, newer bytes.Buffer
	z, a, b := gzip.NewWriter(&packed), tar.NewWriter(&archive), backupWriter{w: &newer, digest: xxhash.New()}
	_, zErr := z.Write(backup)
	_, bErr := b.Write([]byte("RUNLOGB1\x00\x00\x00\x0c" + `{"format":2}`))
	if err := errors.Join(zErr, z.Close(), a.AddFS(fstest.MapFS{"b": {Data: backup}}), a.Close(), bErr, b.trailer()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file    []byte
		want    string
		damaged bool
	}{
		{packed.Bytes(), "gunzip", false},
		{archive.Bytes(), "tar archive", false},
		{[]byte(`{"code":"unauthenticated"}`), "JSON", false},
		{[]byte("<html>502 Bad Gateway</html>"), "not a backup", false},
		{newer.Bytes(), "newer version", false},
		{nil, "cut off", true},
		{backup[:len(backup)/2], "cut off", true},
		{append([]byte("{"), backup[1:]...), "checksum", true},
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, c.file, 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := CheckBackup(f); err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, ErrDamaged) != c.damaged {
			t.Errorf("want %q: %v", c.want, err)
		}
		f.Close()
	}
	pipe, other, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	defer other.Close()
	if _, err := CheckBackup(pipe); err == nil || !strings.Contains(err.Error(), "pipe") {
		t.Errorf("a pipe: %v", err)
	}
}
