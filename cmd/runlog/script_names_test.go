//go:build e2e

package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
)

// onlyKnownNames fails a script at its end if a node of runlog dev has ignored a name in a request.
func onlyKnownNames(env *testscript.Env) error {
	env.Defer(func() {
		logs, _ := filepath.Glob(filepath.Join(env.WorkDir, "*", "n?", "node.log")) // the pattern is valid
		for _, log := range logs {
			text, err := os.ReadFile(log)
			if err != nil {
				env.T().Fatal(err)
			}
			for line := range strings.Lines(string(text)) {
				if strings.Contains(line, supervise.IgnoredWarning) {
					env.T().Fatal(line)
				}
			}
		}
	})
	return nil
}

// postJSON sends a body to a URL, and prints the headers of the response: post URL BODY.
func postJSON(ts *testscript.TestScript, _ bool, args []string) {
	resp, err := http.Post(args[0], "application/json", strings.NewReader(args[1]))
	ts.Check(err)
	defer resp.Body.Close()
	ts.Check(resp.Header.Write(ts.Stdout()))
}
