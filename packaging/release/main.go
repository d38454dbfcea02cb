package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// platform is an operating system and an architecture, with Go's names.
type platform struct{ OS, Arch string }

// platforms are those of a complete release.
var platforms = []platform{{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}}

func (p platform) String() string { return p.OS + "/" + p.Arch }

// choosePlatforms returns the platform with this name, or all for an empty name.
func choosePlatforms(name string) ([]platform, error) {
	if name == "" {
		return platforms, nil
	}
	for _, p := range platforms {
		if p.String() == name {
			return []platform{p}, nil
		}
	}
	return nil, fmt.Errorf("there is no platform %q: choose one of %v", name, platforms)
}

// release describes one release. All its files get the same time.
type release struct {
	Source  string // the root of the repository
	Out     string // the folder for the files
	Version string // for example v1.2.0
	Time    time.Time

	npmVersion, pythonVersion string // set by askVersions
}

func main() {
	r := release{}
	flag.StringVar(&r.Source, "source", "..", "root of the repository")
	flag.StringVar(&r.Out, "out", "../dist", "folder for the files. Its earlier content is deleted")
	flag.StringVar(&r.Version, "version", "", "version, for example v1.2.0. Default: the tag of the commit, or a version made of its time and hash")
	only := flag.String("platform", "", "build only this platform, for example linux/amd64. Default: all")
	notices := flag.Bool("notices", false, "only write the notices of the libraries to standard output")
	flag.Parse()
	ctx := context.Background()
	run := func() error {
		if *notices {
			text, err := r.notices(ctx, platforms)
			if err == nil {
				_, err = os.Stdout.Write(text)
			}
			return err
		}
		chosen, err := choosePlatforms(*only)
		if err != nil {
			return err
		}
		if err := r.identify(ctx); err != nil {
			return err
		}
		return r.build(ctx, chosen)
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// identify sets the time from the commit. Without a given version, it checks that a commit has all of the source.
func (r *release) identify(ctx context.Context) error {
	git := func(args ...string) (string, error) {
		out, err := exec.CommandContext(ctx, "git", append([]string{"-C", r.Source}, args...)...).Output()
		return strings.TrimSpace(string(out)), err
	}
	seconds, err := git("show", "-s", "--format=%ct", "HEAD")
	if err != nil {
		if r.Version == "" {
			return errors.New("this is not a git repository: set the version, for example make release VERSION=v1.2.0")
		}
		r.Time = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC) // any fixed time
		return nil
	}
	unix, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return fmt.Errorf("time of the commit: %w", err)
	}
	r.Time = time.Unix(unix, 0).UTC()
	if r.Version != "" {
		return nil
	}
	changes, err := git("status", "--porcelain")
	if err == nil && changes != "" {
		return fmt.Errorf("commit these changes first, or set the version:\n%s", changes)
	}
	return err
}

// build makes the files of the chosen platforms. Each file must be the same as in a complete release. So the notices, which
// are the licenses of the libraries, always cover all platforms.
func (r *release) build(ctx context.Context, chosen []platform) error {
	if err := r.askVersions(ctx); err != nil {
		return err
	}
	if err := os.RemoveAll(r.Out); err != nil {
		return err
	}
	if err := os.MkdirAll(r.Out, 0o755); err != nil {
		return err
	}
	notices, err := r.notices(ctx, platforms)
	if err != nil {
		return err
	}
	license, err := os.ReadFile(filepath.Join(r.Source, "LICENSE"))
	if err != nil {
		return err
	}
	for _, p := range chosen {
		binary, err := r.compile(ctx, p)
		if err != nil {
			return err
		}
		err = errors.Join(r.archive(p, binary, license, notices), r.npmBinary(p, binary, license, notices), r.wheel(p, binary, license, notices))
		if err != nil {
			return err
		}
		if p.OS != "linux" {
			continue
		}
		for _, format := range []string{"deb", "rpm"} {
			if err := r.pack(format, p, binary, license, notices); err != nil {
				return fmt.Errorf("%s for %s: %w", format, p.Arch, err)
			}
		}
	}
	if err := errors.Join(r.npmLauncher(license), r.clients(ctx)); err != nil {
		return err
	}
	return r.checksums()
}

// clients writes the packages for JavaScript and Python that a node of this release serves.
func (r *release) clients(ctx context.Context) error {
	dir, err := filepath.Abs(r.Out)
	if err != nil {
		return err
	}
	// r.stamp is the linker flag that sets the program's version.
	cmd := r.goTool(ctx, platform{runtime.GOOS, runtime.GOARCH}, "run", "-trimpath", "-buildvcs=false", "-ldflags="+r.stamp(), "./cmd/packages", dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("client packages: %w\n%s", err, out)
	}
	return nil
}

// compile returns the binary for a platform. The settings of this machine do not change it.
func (r *release) compile(ctx context.Context, p platform) ([]byte, error) {
	dir, err := os.MkdirTemp("", "runlog-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "runlog")
	cmd := r.goTool(ctx, p, "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w "+r.stamp(), "-o", path, "./cmd/runlog")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build for %s/%s: %w\n%s", p.OS, p.Arch, err, out)
	}
	return os.ReadFile(path)
}

// goTool prepares a command of the Go tool in the repository. The tag leaves out Gin's unused MessagePack code.
func (r *release) goTool(ctx context.Context, p platform, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = r.Source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.OS, "GOARCH="+p.Arch,
		"GOFLAGS=-tags=nomsgpack", "GOWORK=off", "GOEXPERIMENT=", "GOAMD64=v1", "GOARM64=v8.0")
	return cmd
}
