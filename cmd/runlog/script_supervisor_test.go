//go:build e2e

package main

import (
	"context"
	"os/exec"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// supervisor builds the example supervisor into the script's directory.
func supervisor(ts *testscript.TestScript, neg bool, args []string) {
	if out, err := exec.Command("go", "build", "-o", ts.MkAbs("supervisor"), "../../examples/supervisor").CombinedOutput(); err != nil {
		ts.Fatalf("%v: %s", err, out)
	}
}

// abandon starts a run with a lease that nobody renews. Arguments: a node's URL and the run's id. The client
// retries if the outcome is unknown because a node has just failed.
func abandon(ts *testscript.TestScript, neg bool, args []string) {
	cl, err := client.New(client.Config{Servers: args[:1], RetryFor: time.Minute})
	ts.Check(err)
	window := int64(600_000)
	_, err = cl.CreateRun(context.Background(), client.NewRun{RunID: event.RunID(args[1]), Holder: "dead", LeaseMs: 1000, TakeoverMs: &window})
	ts.Check(err)
}
