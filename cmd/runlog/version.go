package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
)

// versionCmd prints the version of this binary.
type versionCmd struct{}

// Run prints one line.
func (versionCmd) Run(t *cli.Terminal) error {
	fmt.Fprintln(t.Out, versionLine())
	return nil
}

func versionLine() string {
	return fmt.Sprintf("runlog %s %s %s/%s", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// release is the version of a released binary. The linker sets it.
var release string

// buildVersion returns the version of the release, or the module's version, or the commit if the binary was built from a working tree.
func buildVersion() string {
	if release != "" {
		return release
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	version, dirty := info.Main.Version, ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision" && (version == "" || version == "(devel)"):
			version = s.Value[:min(12, len(s.Value))]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "+changes"
		}
	}
	if version == "" || version == "(devel)" {
		return "devel"
	}
	return version + dirty
}
