package main

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers the format
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers the format
)

// useradd names the package that has this command, for each format. postinstall.sh needs it.
var useradd = map[string]string{"deb": "passwd", "rpm": "shadow-utils"}

// pack writes a Linux package into r.Out. format is "deb" or "rpm". The package has the binary, its systemd unit and its
// configuration. Its scripts create the user.
func (r *release) pack(format string, p platform, binary, license, notices []byte) error {
	dir, err := os.MkdirTemp("", "runlog-package-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	system := filepath.Join(r.Source, "packaging", "system")
	var contents files.Contents
	add := func(to, kind string, mode os.FileMode, from string) {
		contents = append(contents, &files.Content{Source: from, Destination: to, Type: kind, FileInfo: &files.ContentFileInfo{Owner: "root", Group: "root", Mode: mode, MTime: r.Time}})
	}
	// nfpm reads all contents from files. These three are only in memory, so they go into the temporary folder first.
	for _, generated := range []struct {
		name, to string
		mode     os.FileMode
		content  []byte
	}{
		{"runlog", "/usr/bin/runlog", 0o755, binary},
		{"LICENSE", "/usr/share/doc/runlog/copyright", 0o644, license},
		{"NOTICES.txt", "/usr/share/doc/runlog/NOTICES.txt", 0o644, notices},
	} {
		path := filepath.Join(dir, generated.name)
		if err := os.WriteFile(path, generated.content, 0o600); err != nil {
			return err
		}
		add(generated.to, files.TypeFile, generated.mode, path)
	}
	add("/usr/lib/systemd/system/runlog.service", files.TypeFile, 0o644, filepath.Join(system, "runlog.service"))
	add("/etc/runlog/runlog.json", files.TypeConfigNoReplace, 0o644, filepath.Join(system, "runlog.json"))

	info := nfpm.WithDefaults(&nfpm.Info{
		Name: "runlog", Arch: p.Arch, Platform: p.OS, Version: r.Version, Section: "database", Priority: "optional",
		Maintainer: "The runlog authors", License: "Apache-2.0", MTime: r.Time,
		Description: "Replicated log for runs of AI agents\nText, tool calls and state of a run are kept even if its process crashes.",
		Contents:    contents,
		Depends:     []string{useradd[format]},
		Scripts:     nfpm.Scripts{PostInstall: filepath.Join(system, "postinstall.sh"), PreRemove: filepath.Join(system, "preremove.sh")},
		RPM:         nfpm.RPM{BuildHost: "runlog"},
	})
	if err := nfpm.PrepareForPackager(info, format); err != nil {
		return err
	}
	packager, err := nfpm.Get(format)
	if err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(r.Out, packager.ConventionalFileName(info)))
	if err != nil {
		return err
	}
	return errors.Join(packager.Package(info, f), f.Close())
}
