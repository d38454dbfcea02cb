package main

import (
	"fmt"
	"runtime"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/gateway/web"
)

// versionCmd prints the version of this binary.
type versionCmd struct{}

// Run prints one line.
func (versionCmd) Run(t *cli.Terminal) error {
	fmt.Fprintln(t.Out, versionLine())
	return nil
}

func versionLine() string {
	return fmt.Sprintf("runlog %s %s %s/%s", web.Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
