package main

import (
	"embed"
	"encoding/json"
	"maps"
	"strings"
)

// launcher has the code with which JavaScript and Python find the binary.
//
//go:embed launcher/index.js launcher/index.d.ts launcher/runlog.js launcher/runlog_cli.py
var launcher embed.FS

const binarySummary = "The binary of runlog, the replicated log for runs of AI agents."

func (p platform) npmCPU() string { return strings.Replace(p.Arch, "amd64", "x64", 1) }

func (p platform) npmName() string { return "@runlog/cli-" + p.OS + "-" + p.npmCPU() }

// npmBinary writes the npm package with the binary of one platform. It declares the command runlog, too, so a user can install
// it without @runlog/cli.
func (r *release) npmBinary(p platform, binary, license, notices []byte) error {
	return r.npm(p.npmName(), map[string]any{
		"os": []string{p.OS}, "cpu": []string{p.npmCPU()}, "bin": map[string]string{"runlog": "bin/runlog"},
		"preferUnplugged": true, // Yarn cannot start a binary in an archive
	}, []file{{"bin/runlog", 0o755, binary}, {"LICENSE", 0o644, license}, {"NOTICES.txt", 0o644, notices}})
}

// npmLauncher writes @runlog/cli. Of its optional dependencies, npm installs only the one for its machine.
func (r *release) npmLauncher(license []byte) error {
	binaries := map[string]string{}
	for _, p := range platforms {
		binaries[p.npmName()] = r.npmVersion
	}
	files := []file{{name: "index.js", mode: 0o644}, {name: "index.d.ts", mode: 0o644}, {name: "runlog.js", mode: 0o755}}
	for i := range files {
		var err error
		if files[i].content, err = launcher.ReadFile("launcher/" + files[i].name); err != nil {
			return err
		}
	}
	return r.npm("@runlog/cli", map[string]any{
		"main": "index.js", "types": "index.d.ts", "bin": map[string]string{"runlog": "runlog.js"},
		"engines": map[string]string{"node": ">=26"}, "optionalDependencies": binaries,
	}, append(files, file{"LICENSE", 0o644, license}))
}

// npm writes a package, with the file name that npm pack would give it.
func (r *release) npm(name string, members map[string]any, files []file) error {
	version := r.npmVersion
	all := map[string]any{"name": name, "version": version, "description": binarySummary, "license": "Apache-2.0"}
	maps.Copy(all, members)
	manifest, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	files = append([]file{{"package.json", 0o644, append(manifest, '\n')}}, files...)
	return r.tarball(strings.NewReplacer("@", "", "/", "-").Replace(name)+"-"+version+".tgz", "package", files)
}
