package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
)

// stamp returns the flag with which the linker gives a program the version of the release.
func (r *release) stamp() string {
	return "-X github.com/runlog/runlog/internal/version.release=" + r.Version
}

// askVersions runs ./cmd/versions of the source that is released. That program prints the version as the binary, npm and pip
// write it, and askVersions stores the three in r. If r.Version is empty, the version comes from the Git commit.
func (r *release) askVersions(ctx context.Context) error {
	cmd := r.goTool(ctx, platform{runtime.GOOS, runtime.GOARCH}, "run", "-trimpath", "-buildvcs="+strconv.FormatBool(r.Version == ""), "-ldflags="+r.stamp(), "./cmd/versions")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err == nil {
		_, err = fmt.Sscanln(string(out), &r.Version, &r.npmVersion, &r.pythonVersion)
	}
	if err != nil {
		return fmt.Errorf("version of the release: %w", err)
	}
	// A build that does not know its commit has a version such as v1.0.1-0.0-0123456789ab.
	if strings.Contains(r.Version, "-0.0-") {
		return errors.New("the Go tool finds no commit, as in a linked worktree: set the version, or build in a clone")
	}
	return nil
}
