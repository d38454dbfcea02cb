package main

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// file is a member of an archive.
type file struct {
	name    string
	mode    os.FileMode
	content []byte
}

// archive writes the binary with its licences as a .tar.gz file.
func (r *release) archive(p platform, binary, license, notices []byte) error {
	name := fmt.Sprintf("runlog_%s_%s_%s", r.Version, p.OS, p.Arch)
	return r.tarball(name+".tar.gz", name, []file{{"runlog", 0o755, binary}, {"LICENSE", 0o644, license}, {"NOTICES.txt", 0o644, notices}})
}

// tarball writes a compressed tar archive with the files in one folder.
func (r *release) tarball(name, folder string, files []file) error {
	f, err := os.Create(filepath.Join(r.Out, name))
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(f) // its header has no time and no name
	archive := tar.NewWriter(compressed)
	for _, file := range files {
		header := tar.Header{Name: folder + "/" + file.name, Mode: int64(file.mode), Size: int64(len(file.content)), ModTime: r.Time, Format: tar.FormatUSTAR}
		if err = archive.WriteHeader(&header); err == nil {
			_, err = archive.Write(file.content)
		}
		if err != nil {
			break
		}
	}
	return errors.Join(err, archive.Close(), compressed.Close(), f.Close())
}

// checksums writes SHA256SUMS, which sha256sum -c reads.
func (r *release) checksums() error {
	files, err := os.ReadDir(r.Out)
	if err != nil {
		return err
	}
	var list []byte
	for _, f := range files {
		b, err := os.ReadFile(filepath.Join(r.Out, f.Name()))
		if err != nil {
			return err
		}
		list = fmt.Appendf(list, "%x  %s\n", sha256.Sum256(b), f.Name())
	}
	return os.WriteFile(filepath.Join(r.Out, "SHA256SUMS"), list, 0o644)
}
