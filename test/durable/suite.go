package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// The number of tests in the published suite, and of its optional tests for subscriptions.
const (
	suiteTests        = 332
	subscriptionTests = 6
	// The number of tests that the reference server of the same release fails: three about sliding TTLs, one
	// about CORS, and two about the format of server-sent events.
	referenceFails = 6
)

// suiteRun is one run of the suite with one URL.
type suiteRun struct {
	name          string
	url           string
	anew          bool // use a new connection for each request
	subscriptions bool
	filter        string // a filter for test names; "" means all tests
	fails         int    // the number of tests that are expected to fail
}

// run runs the suite and prints its summary. It returns an error unless exactly the expected tests pass.
func (s suiteRun) run(ctx context.Context, dir, temp string) error {
	want := suiteTests - s.fails
	if s.subscriptions {
		want += subscriptionTests
	}
	report := filepath.Join(temp, "suite.json")
	args := []string{"node_modules/vitest/vitest.mjs", "run", "--reporter=default", "--reporter=json", "--outputFile.json=" + report}
	if s.filter != "" {
		args = append(args, "-t", s.filter)
	}
	cmd := node(ctx, dir, args...)
	cmd.Env = append(os.Environ(), "CONFORMANCE_TEST_URL="+s.url, "CI=1", "NO_COLOR=1")
	if s.subscriptions {
		cmd.Env = append(cmd.Env, "CONFORMANCE_SUBSCRIPTIONS=1")
	}
	if s.anew {
		cmd.Env = append(cmd.Env, "CONFORMANCE_CONNECT_ANEW=1")
	}
	var output bytes.Buffer // another run may print at the same time
	cmd.Stdout, cmd.Stderr = &output, &output
	runErr := cmd.Run() // the counts show whether tests failed
	fmt.Printf("\n== suite against %s, %s\n%s", s.name, s.url, &output)
	b, err := os.ReadFile(report)
	if err != nil {
		return fmt.Errorf("the suite left no report: %w, %w", runErr, err)
	}
	defer os.Remove(report)
	var r struct{ NumPassedTests, NumFailedTests, NumPendingTests int }
	if err := json.Unmarshal(b, &r); err != nil {
		return fmt.Errorf("read the suite's report: %w", err)
	}
	fmt.Printf("%s: %d of %d passed, %d failed, %d not run\n", s.name, r.NumPassedTests, want+s.fails, r.NumFailedTests, r.NumPendingTests)
	if s.filter == "" && r.NumPassedTests != want || r.NumFailedTests != s.fails || r.NumPassedTests == 0 {
		return fmt.Errorf("suite against %s: %d passed and %d failed, want %d and %d", s.name, r.NumPassedTests, r.NumFailedTests, want, s.fails)
	}
	return nil
}
