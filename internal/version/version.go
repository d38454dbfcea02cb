package version

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"runtime/debug"
	"strings"
)

const module = "github.com/runlog/runlog"

// withoutTag begins the version of a build that knows no tag. Early builds served their npm and pip packages as 1.0.0, so this
// one is higher.
const withoutTag = "v1.0.1-0."

// release is the version of a released binary. The linker sets it.
var release string

// Of returns the version of this build. packages are the embedded files of the JavaScript and Python packages, which a node
// serves under that version. The same source with the same flags gets the same version.
//
//	v1.2.0                                  a release
//	v1.2.1-0.20260102030405-0123456789ab    a later commit, with its time and hash
//	v1.2.0+changes.h0123456789ab            uncommitted changes, with a hash of the packages
//	v1.0.1-0.0-0123456789ab                 an unknown commit, with a hash of the packages
//
// Versions of the last two forms differ if their packages do, but they cannot say which build is newer.
func Of(packages ...embed.FS) string {
	if release != "" {
		return release
	}
	info, _ := debug.ReadBuildInfo()
	return complete(recorded(info), func() string { return hashOf(packages) })
}

// recorded returns the version that Go has recorded for runlog, which can be a library of another program.
func recorded(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == module && m.Replace == nil {
			return m.Version
		}
	}
	return ""
}

// complete adds to the version that Go has recorded what package installers need to tell it from earlier ones.
func complete(version string, hash func() string) string {
	// Go has recorded no version, or "(devel)".
	if !strings.HasPrefix(version, "v") {
		return withoutTag + "0-" + hash()
	}
	// Go knows the commit, but no tag before it.
	if commit, ok := strings.CutPrefix(version, "v0.0.0-"); ok {
		version = withoutTag + commit
	}
	if clean, ok := strings.CutSuffix(version, "+dirty"); ok {
		return clean + "+changes.h" + hash()
	}
	return version
}

func hashOf(packages []embed.FS) string {
	sum := sha256.New()
	for _, files := range packages {
		_ = fs.WalkDir(files, ".", func(path string, _ fs.DirEntry, _ error) error { // embedded files are always readable
			content, _ := files.ReadFile(path) // a folder has none
			fmt.Fprintf(sum, "%s %d\n%s", path, len(content), content)
			return nil
		})
	}
	return fmt.Sprintf("%.6x", sum.Sum(nil))
}
