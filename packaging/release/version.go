package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strconv"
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
	return nil
}
