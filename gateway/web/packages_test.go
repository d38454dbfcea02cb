package web

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/runlog/runlog/internal/version"
	"github.com/runlog/runlog/js"
)

func TestThePackagesHaveTheLicense(t *testing.T) {
	t.Parallel()
	want, err := os.ReadFile("../../LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := WritePackages(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "runlog-client-"+version.NPM(Version())+".tgz")); err != nil {
		t.Error(err)
	}
	python := version.Python(Version())
	written, err := zip.OpenReader(filepath.Join(dir, "runlog_client-"+python+"-py3-none-any.whl"))
	if err != nil {
		t.Fatal(err)
	}
	defer written.Close()
	for name, files := range map[string]fs.FS{"LICENSE": js.Package, wheelInfo(python) + "licenses/LICENSE": written} {
		if got, err := fs.ReadFile(files, name); !bytes.Equal(got, want) {
			t.Errorf("%s is not the license: copy LICENSE to js and python (%v)", name, err)
		}
	}
}
