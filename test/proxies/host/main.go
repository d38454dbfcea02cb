// Command host is the host of an office in Go: host URL AGENT. It prints each effect and each end, until its input is closed.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func main() {
	c, err := client.New(client.Config{Servers: os.Args[1:2]})
	if err != nil {
		log.Fatal(err)
	}
	host := steps.Host{Agent: event.AgentName(os.Args[2]), LeaseMs: 60_000, OnEnd: reportEnd}
	go func() { log.Fatal(host.Serve(context.Background(), c, agent)) }()
	_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the input, too
}

func agent(ctx context.Context, run event.Run) error {
	_, err := steps.Do(ctx, "work", func(_ context.Context, step *steps.Step) (any, error) {
		fmt.Printf(`{"runId":%q}`+"\n", run.RunID)
		step.Text(string(run.RunID))
		return nil, nil
	})
	return err
}

func reportEnd(run event.Run, err error) {
	status := "completed"
	if err != nil {
		status = err.Error()
	}
	fmt.Printf(`{"runId":%q,"status":%q}`+"\n", run.RunID, status)
}
