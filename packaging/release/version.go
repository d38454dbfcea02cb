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

// askVersions lets the source say how npm and pip write the version. An empty version becomes that of the commit.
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
	if strings.Contains(r.Version, "-0.0-") {
		return errors.New("the Go tool finds no commit, as in a linked worktree: set the version, or build in a clone")
	}
	return nil
}
