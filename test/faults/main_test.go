//go:build e2e

package faults

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/runlog/runlog/internal/test/localnode"
)

// insideEnv is set for the process that runs in its own namespaces.
const insideEnv = "RUNLOG_FAULTS_INSIDE"

// shared is the reason why this process does not have its own namespaces. It is empty if it has them.
var shared string

func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv(insideEnv) != "" {
		if err := furnish(); err != nil {
			shared = err.Error()
		}
		os.Exit(m.Run())
	}
	if err := localnode.Build(); err != nil { // now, because modules can be downloaded only while there is a network
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code, err := isolate()
	if err != nil {
		shared = err.Error()
		code = m.Run()
	}
	localnode.Discard()
	os.Exit(code)
}
