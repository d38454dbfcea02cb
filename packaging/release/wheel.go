package main

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// wheelTags says where pip may install the binary of each platform. A static binary works with each C library, and Go needs
// macOS 12.
var wheelTags = map[platform][]string{
	{"linux", "amd64"}:  {"manylinux2014_x86_64", "manylinux_2_17_x86_64", "musllinux_1_1_x86_64"},
	{"linux", "arm64"}:  {"manylinux2014_aarch64", "manylinux_2_17_aarch64", "musllinux_1_1_aarch64"},
	{"darwin", "amd64"}: {"macosx_12_0_x86_64"},
	{"darwin", "arm64"}: {"macosx_12_0_arm64"},
}

// wheel writes the Python package runlog-cli for one platform. pip puts the binary beside the other commands of an environment.
func (r *release) wheel(p platform, binary, license, notices []byte) error {
	// The package's only module tells Python programs where the binary is. launcher has the embedded files.
	module, err := launcher.ReadFile("launcher/runlog_cli.py")
	if err != nil {
		return err
	}
	version := r.pythonVersion
	name := "runlog_cli-" + version
	info := name + ".dist-info/"
	metadata := fmt.Appendf(nil, "Metadata-Version: 2.4\nName: runlog-cli\nVersion: %s\nSummary: %s\nLicense-Expression: Apache-2.0\n"+
		"License-File: LICENSE\nLicense-File: NOTICES.txt\nRequires-Python: >=3.13\n", version, binarySummary)
	wheelFile := []byte("Wheel-Version: 1.0\nGenerator: runlog\nRoot-Is-Purelib: false\n")
	for _, tag := range wheelTags[p] {
		wheelFile = fmt.Appendf(wheelFile, "Tag: py3-none-%s\n", tag)
	}
	files := []file{
		{"runlog_cli/__init__.py", 0o644, module}, {"runlog_cli/py.typed", 0o644, nil}, {name + ".data/scripts/runlog", 0o755, binary},
		{info + "licenses/LICENSE", 0o644, license}, {info + "licenses/NOTICES.txt", 0o644, notices},
		{info + "METADATA", 0o644, metadata}, {info + "WHEEL", 0o644, wheelFile},
	}
	var record []byte
	for _, f := range files {
		sum := sha256.Sum256(f.content)
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", f.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(f.content))
	}
	files = append(files, file{info + "RECORD", 0o644, fmt.Appendf(record, "%sRECORD,,\n", info)})
	return r.zip(name+"-py3-none-"+strings.Join(wheelTags[p], ".")+".whl", files)
}

func (r *release) zip(name string, files []file) error {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	for _, f := range files {
		header := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: r.Time}
		header.SetMode(f.mode)
		w, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := w.Write(f.content); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.Out, name), b.Bytes(), 0o644)
}
